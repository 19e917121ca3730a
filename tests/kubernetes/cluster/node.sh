#!/bin/bash
# The first process of the cluster's namespaces. cluster.sh starts it in the state folder.
set -euo pipefail
[[ $$ == 1 ]] || { echo "node.sh: use cluster.sh up" >&2; exit 1; }

# These folders are where the programs write by default.
mount --no-canonicalize --bind run /run
mount --no-canonicalize --bind lib /var/lib
mount --no-canonicalize --bind log /var/log
# The kubelet would otherwise change settings that the whole machine shares.
for settings in /proc/sys/{vm,kernel,fs}; do mount --bind -o ro "$settings" "$settings"; done
# It exits if it cannot write these, so it is given ordinary files in their place.
for setting in vm/{overcommit_memory,panic_on_oom} kernel/panic{,_on_oops} \
    kernel/keys/root_max{keys,bytes}; do
    cat "/proc/sys/$setting" >"/run/${setting##*/}"
    mount --bind "/run/${setting##*/}" "/proc/sys/$setting"
done
# Mounted afresh, each cgroup hierarchy shows only the part that belongs to the cluster.
umount --lazy /sys
mount -t sysfs -o ro sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
while IFS=: read -r _ controllers _; do
    [[ $controllers ]] || continue
    mount --mkdir -t cgroup -o "$controllers" cgroup "/sys/fs/cgroup/${controllers#name=}"
done </proc/self/cgroup
# The kubelet needs shared mounts. The link to the machine's mounts is already cut.
mount --make-rshared /

hostname node
ip link set lo up
# Without a fixed hardware address, a bridge changes its own as pods come and go.
ip link add name cni0 address 02:00:00:00:00:01 up type bridge
ip address add 10.244.0.1/16 dev cni0

cd /run/cluster
export HOME=/run/cluster TMPDIR=/run/cluster
declare -A names
start() { "$@" >"/var/log/$1.log" 2>&1 & names[$!]=$1; }
client=(--kubeconfig=/run/cluster/kubeconfig.yaml --leader-elect=false --secure-port=0)

start containerd --config containerd.toml
start etcd --data-dir=/var/lib/etcd --unsafe-no-fsync --logger=zap
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=10.244.0.1 \
    --service-cluster-ip-range=10.96.0.0/16 --authorization-mode=RBAC --client-ca-file=cert.pem \
    --tls-cert-file=cert.pem --tls-private-key-file=key.pem \
    --kubelet-client-certificate=cert.pem --kubelet-client-key=key.pem \
    --kubelet-preferred-address-types=InternalIP --service-account-issuer=cluster \
    --service-account-key-file=cert.pem --service-account-signing-key-file=key.pem
# Clients that start before the API server give up or back off for a long time.
until kubectl "${client[0]}" get --raw /readyz >/dev/null 2>&1; do
    for pid in "${!names[@]}"; do
        [[ -d /proc/$pid ]] || { echo "${names[$pid]}" >/var/log/exited; exit 1; }
    done
    sleep 0.5
done
start kube-controller-manager "${client[@]}" --root-ca-file=cert.pem \
    --flex-volume-plugin-dir=/var/lib/volume-plugins
start kube-scheduler "${client[@]}"
start kubelet "${client[0]}" --config=kubelet.yaml --node-ip=10.244.0.1 \
    --node-labels=topology.kubernetes.io/zone=zone
start coredns -conf Corefile

# A cluster that has lost one of its programs stops altogether, so that tests fail plainly.
wait -n -p pid "${!names[@]}" || true
echo "${names[$pid]}" >/var/log/exited
