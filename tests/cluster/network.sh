#!/bin/sh
# Creates a virtual network with one namespace per host, and injects faults into it.
#
#   network.sh up NAME NET HOSTS    creates namespaces NAME1 NAME2 … with addresses NET.1 NET.2 …;
#                                   this machine gets NET.254
#   network.sh pull NAME N          disconnects host N
#   network.sh plug NAME N          reconnects host N
#   network.sh slow NAME N KBIT     limits the link of host N to KBIT kbit/s in each direction
#   network.sh quicken NAME N       prints the queue statistics and removes the limit
#   network.sh singly NAME N        disables segmentation offload for host N
#   network.sh down NAME HOSTS      removes the network
#
# Needs root and network namespaces. Without them, `up` fails and leaves nothing behind.
set -eu

action=$1
name=$2

down() {
    for host in $(seq 1 "$1"); do
        ip netns del "$name$host" 2>/dev/null || true
        # A veth pair is deleted with its namespace, but not always immediately.
        ip link del "${name}c$host" 2>/dev/null || true
    done
    ip link del "${name}b" 2>/dev/null || true
}

case $action in
up)
    net=$3
    hosts=$4
    trap 'down "$hosts"' EXIT
    ip link add "${name}b" type bridge
    ip addr add "$net.254/24" dev "${name}b"
    ip link set "${name}b" up
    for host in $(seq 1 "$hosts"); do
        ip netns add "$name$host"
        ip link add "${name}c$host" type veth peer name eth0 netns "$name$host"
        ip link set "${name}c$host" master "${name}b" up
        ip -n "$name$host" addr add "$net.$host/24" dev eth0
        # On a link without latency, BBR is slow to detect that a bandwidth limit was removed.
        ip netns exec "$name$host" sysctl -qw net.ipv4.tcp_congestion_control=reno
        ip -n "$name$host" link set lo up
        ip -n "$name$host" link set eth0 up
    done
    trap - EXIT
    ;;
pull) ip link set "${name}c$3" down ;;
plug) ip link set "${name}c$3" up ;;
slow)
    limit="tbf rate ${4}kbit burst 3000 latency 200ms"
    tc qdisc add dev "${name}c$3" root $limit
    tc -n "$name$3" qdisc add dev eth0 root $limit
    ;;
quicken)
    tc -s qdisc show dev "${name}c$3"
    tc -s -n "$name$3" qdisc show dev eth0
    tc qdisc del dev "${name}c$3" root
    tc -n "$name$3" qdisc del dev eth0 root
    ;;
singly) ip -n "$name$3" link set eth0 gso_max_segs 1 ;;
down) down "$3" ;;
*)
    echo "network.sh up|pull|plug|slow|quicken|singly|down" >&2
    exit 2
    ;;
esac
