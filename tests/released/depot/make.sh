#!/bin/bash
# Makes the fixtures of the depot: make.sh CMSL FOLDER, with the released command and its folder of fixtures.
# Needs curl and python3.
set -eu
work=$(mktemp -d)
depot=$work/depot
here=$(dirname "$(realpath "$0")")
"$1" build "$here" -o "$depot"
# Another build, which never runs, stands for that of a later release.
cp -r "$here" "$work/source"
sed -i 's/parcel for/package for/' "$work/source/main.cmsl"
"$1" build "$work/source" -o "$work/later"
mkdir "$2/depot"
cd "$2/depot"
processes=()
trap 'kill -KILL "${processes[@]}" 2> /dev/null || true; rm -r "$work"' EXIT

start() {
    "$depot" "$@" >> "$work/log" 2>&1 &
    processes+=($!)
}
kernel() { "$depot" kernel "$@" "${operator[@]}"; }
waiting_calls() {
    kernel status --json | python3 -c 'import json, sys
print(sum(min(it["waiting_calls"] for it in server["replicas"]) for server in json.load(sys.stdin)["servers"]))'
}
# finish KIND SHELVES: leaves some of each server in a snapshot and some in the log, and kills the hosts.
finish() {
    "$depot" "$1" work
    start "$1" watch
    until [ "$(waiting_calls)" = "$2" ]; do sleep 0.1; done
    kernel compact
    "$depot" "$1" work
    kernel backup "$1.backup"
    "$depot" "$1" work
    if [ "$1" = byzantine ]; then
        kernel configure --program "$work/later"
        # The command has waited only for a quorum.
        sleep 2
    else
        start "$1" send
        until [ "$(waiting_calls)" = $((2 * $2)) ]; do sleep 0.1; done
    fi
    kill -KILL "${processes[@]}"
    wait 2> /dev/null
    processes=()
    cp -r "$work/$1" "$1"
    find "$1" -name lock -delete
}

# The data names these addresses, so the tests use them too.
address() { echo "127.0.21.$1:4730"; }
operator=(--data "$work/crash/host1")
export CMSL_CLUSTER
CMSL_CLUSTER=$(address 11),$(address 12),$(address 13)
for i in 1 2 3; do
    start kernel --name "host$i" --listen "$(address "1$i")" --data "$work/crash/host$i" --gateway "473$i" \
        --peers "host1=$(address 11),host2=$(address 12),host3=$(address 13)"
done
"$depot" crash create
kernel token clerk --allow 'shelf/*' | grep -o 'cmsl_[A-Za-z0-9_-]*' > token.txt
curl --silent --fail --retry 5 --retry-all-errors --noproxy '*' 127.0.0.1:4731/shelf/executive/stock \
    -H "Authorization: Bearer $(cat token.txt)" -H 'Idempotency-Key: first' --json '{"item": "rice", "price": "1.50"}'
finish crash 4

mkdir "$work/byzantine"
operator=(--key "$work/byzantine/operator.key")
"$depot" kernel keygen "${operator[1]}"
for i in 1 2 3 4 5 6 7; do
    start kernel init --byzantine 1 --operator "$(sed -n 's/^operator //p' "${operator[1]}")" --name "host$i" \
        --listen "$(address "$i")" --data "$work/byzantine/host$i"
    until grep -q "^host$i=" "$work/log"; do sleep 0.1; done
done
kernel configure --byzantine 1 --hosts "$(grep '^host.=' "$work/log" | paste -sd,)"
CMSL_CLUSTER=$work/byzantine/client.key
kernel invite --client reader > "$CMSL_CLUSTER"
"$depot" byzantine create
finish byzantine 1
