#!/bin/bash
# Runs a single-node Kubernetes cluster with no route out. Needs root and cgroup v1; on PATH,
# Kubernetes 1.31, etcd, coredns, containerd, runc, cc, ip and openssl; and Debian's CNI plugins.
set -euo pipefail
here=$(dirname "$(realpath "$0")")

fail() { echo "cluster.sh: $*" >&2; exit 1; }

# The cgroup confirms the recorded pid, which another process may have been given since.
running() {
    [[ -s $state/pid && -s $state/cgroups ]] &&
        grep -qsxFf "$state/pid" "$(head -n 1 "$state/cgroups")/cgroup.procs"
}

enter() {
    running || fail "no cluster is running in $state"
    nsenter --target "$(<"$state/pid")" "$@"
}

# Only the network namespace is entered, so that file arguments keep their meaning.
admin() {
    no_proxy='*' NO_PROXY='*' enter --net kubectl \
        --kubeconfig "$state/run/cluster/kubeconfig.yaml" --cache-dir "$state/cache" "$@"
}

# await LOG COMMAND...: repeats the command until it succeeds, or fails with the end of the log.
await() {
    local log=$1 deadline=$((SECONDS + 120))
    shift
    until ("$@") >"$state/log/await.log" 2>&1; do
        if [[ ! -d /proc/$node ]]; then
            log=$(cat "$state/log/exited" 2>/dev/null || echo node)
        elif ((SECONDS < deadline)); then
            sleep 0.5
            continue
        fi
        tail -n 20 "$state/log/await.log" "$state/log/$log.log" >&2
        fail "$log did not come up"
    done
}

# Each cgroup is made below the caller's, so that the caller's limits also bind the cluster.
make_cgroups() {
    local controllers path parent name=kubernetes-$$-$RANDOM
    while IFS=: read -r _ controllers path; do
        [[ $controllers ]] || continue
        parent=/sys/fs/cgroup/${controllers#name=}${path%/}
        echo "$parent/$name" >>"$state/cgroups"
        mkdir "$parent/$name"
        if [[ $controllers == cpuset ]]; then
            cat "$parent/cpuset.cpus" >"$parent/$name/cpuset.cpus"
            cat "$parent/cpuset.mems" >"$parent/$name/cpuset.mems"
        fi
    done </proc/self/cgroup
}

up() {
    grep -q ':memory:' /proc/self/cgroup || fail "cgroup v1 is required"
    ! running || fail "a cluster is already running in $state"
    down
    rm -rf "${state:?}"/{run,lib,log,cache}
    mkdir -p "$state"/{run/cluster,lib,log}
    trap down EXIT
    cp "$here"/config/* "$state/run/cluster"
    cc -static -Os -o "$state/run/pause" "$here/pause.c"
    # One key serves as authority, server and administrator: nothing outside can connect.
    openssl req -x509 -newkey rsa:2048 -nodes -subj /O=system:masters/CN=admin \
        -addext subjectAltName=IP:127.0.0.1 \
        -keyout "$state/run/cluster/key.pem" -out "$state/run/cluster/cert.pem" 2>"$state/log/openssl.log" ||
        fail "$(<"$state/log/openssl.log")"
    make_cgroups
    (
        while read -r cgroup; do echo "$BASHPID" >"$cgroup/cgroup.procs"; done <"$state/cgroups"
        cd "$state"
        exec env -i PATH="$PATH" setsid unshare --net --mount --pid --uts --ipc --cgroup \
            --kill-child --mount-proc "$here/node.sh"
    ) </dev/null >"$state/log/node.log" 2>&1 &
    node=$!
    echo "$node" >"$state/pid"
    await containerd test -S "$state/run/containerd/containerd.sock"
    await containerd image pause:local "$state/run/pause"
    await kube-apiserver admin get --raw /readyz
    for number in {1..40}; do
        mkdir -p "$state/lib/volumes/$number"
        sed "s/NUMBER/$number/" "$here/volume.yaml"
    done >"$state/run/volumes.yaml"
    await kube-apiserver admin apply --server-side \
        -f "$here/storage-class.yaml" -f "$state/run/volumes.yaml"
    await kubelet admin wait --for=condition=Ready --timeout=1s node/node
    await kube-controller-manager admin get serviceaccount default
    await kube-controller-manager untainted
    await coredns enter --net bash -c ': </dev/tcp/10.244.0.1/53'
    trap - EXIT
}

untainted() { [[ $(admin get node/node -o 'jsonpath=[{.spec.taints}]') == '[]' ]]; }

image() (
    [[ $1 == *:* && $1 != *:latest ]] || fail "give a tag other than latest, which is always pulled"
    work=$(mktemp -d -p "$state")
    trap 'rm -rf "$work"' EXIT
    name=$(basename "$2")
    install -D -m 755 "$2" "$work/root/$name"
    tar -C "$work/root" -cf "$work/layer.tar" "./$name"
    digest=$(sha256sum <"$work/layer.tar")
    printf '{"architecture":"%s","os":"linux","config":{"Entrypoint":["/%s"]},
        "rootfs":{"type":"layers","diff_ids":["sha256:%s"]}}' \
        "$(dpkg --print-architecture)" "$name" "${digest%% *}" >"$work/config.json"
    printf '[{"Config":"config.json","RepoTags":["%s"],"Layers":["layer.tar"]}]' \
        "$1" >"$work/manifest.json"
    tar -C "$work" -c manifest.json config.json layer.tar |
        enter --mount --net ctr --namespace k8s.io images import - >/dev/null
)

# Killing unshare ends the PID namespace, and the mounts and networks go with its last process.
down() {
    [[ -f $state/cgroups ]] || return 0
    local cgroup deadline=$((SECONDS + 60))
    if running; then kill -KILL "$(<"$state/pid")" || true; fi
    while read -r cgroup; do
        while [[ -d $cgroup ]] && ! find "$cgroup" -depth -type d -delete 2>/dev/null; do
            ((SECONDS < deadline)) || fail "cannot remove $cgroup"
            # A container that runc had frozen for a moment cannot die until it is thawed.
            find "$cgroup" -name freezer.state -exec sh -c 'echo THAWED >"$1"' sh {} \;
            sleep 0.2
        done
    done < <(sed -n '/freezer/p' "$state/cgroups"; cat "$state/cgroups")
    rm -f "$state/cgroups" "$state/pid"
}

state=$(realpath -m "${2:-.}")
case ${1:-}:$# in
    up:2 | down:2) "$1" ;;
    image:4) image "$3" "$4" ;;
    # Only the cluster's processes are visible in its PID namespace.
    freeze:3) enter --pid="/proc/$(<"$state/pid")/ns/pid_for_children" --mount pkill -STOP -f -- "--name=$3 " ;;
    kubectl:[2-9] | kubectl:??*) admin "${@:3}" ;;
    *) fail "usage: up STATE | kubectl STATE ARGS... | image STATE NAME:TAG FILE | freeze STATE POD | down STATE" ;;
esac
