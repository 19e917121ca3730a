#!/bin/bash
# A test machine: a container that boots systemd and sshd in a network namespace.
#
#   machine.sh boot NAMESPACE FOLDER TREE     Runs it until it is killed. FOLDER/disk receives its changes to TREE.
#   machine.sh kill NAMESPACE                 Kills all its processes at once, as a power failure would.
set -eu
action=$1 namespace=$2

groups=()
for hierarchy in /sys/fs/cgroup{,/unified,/systemd}; do
    [ ! -e "$hierarchy/cgroup.procs" ] || groups+=("$hierarchy/$namespace")
done
processes() { find "${groups[@]}" -name cgroup.procs -exec cat {} + 2> /dev/null | sort -u; }

case $action in
    boot) exec unshare --mount "$0" mounted "${@:2}" ;;
    mounted)
        folder=$3 tree=$4
        mkdir -p "$folder"/{disk,work,root,run}
        mount -t overlay machine -o "lowerdir=$tree,upperdir=$folder/disk,workdir=$folder/work" "$folder/root"
        # systemd-nspawn keeps its own files in /run.
        mount -t tmpfs machine "$folder/run"
        touch "$folder/run/network"
        mount --bind "/run/netns/$namespace" "$folder/run/network"
        mount --rbind "$folder/run" /run
        for group in "${groups[@]}"; do
            mkdir -p "$group"
            echo $$ > "$group/cgroup.procs"
        done
        exec systemd-nspawn --boot --directory "$folder/root" --machine "$namespace" --register=no --keep-unit \
            --console=read-only --link-journal=no --resolv-conf=off --timezone=off \
            --network-namespace-path=/run/network
        ;;
    kill)
        while mapfile -t pids < <(processes) && [ "${#pids[@]}" -gt 0 ]; do
            kill -KILL "${pids[@]}" 2> /dev/null || true
            sleep 0.05
        done
        find "${groups[@]}" -depth -type d -exec rmdir {} + 2> /dev/null || true
        ;;
esac
