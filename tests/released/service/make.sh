#!/bin/bash
# Makes the fixtures of the service: make.sh CHECKOUT FOLDER, with a checkout of the release and its folder of fixtures.
# Needs curl and faketime.
set -eu
release=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
mkdir "$2/service"
cd "$2/service"
work=$(mktemp -d)

cp -r "$here/src" "$here/build.rs" "$release/Cargo.lock" "$work"
cat > "$work/Cargo.toml" <<END
[package]
name = "service"
edition = "2024"
[dependencies]
cmsl-runtime = { path = "$release/runtime" }
tokio = { version = "1", features = ["macros", "rt-multi-thread", "time"] }
[build-dependencies]
cmsl-codegen = { path = "$release/codegen" }
END
cargo build --quiet --manifest-path "$work/Cargo.toml" --target-dir "$release/target"
service=$release/target/debug/service

# The key file names these addresses, so the tests use them too.
addresses=(127.0.20.1:4720 127.0.20.2:4720 127.0.20.3:4720)
peers=host1=${addresses[0]},host2=${addresses[1]},host3=${addresses[2]}
export CMSL_CLUSTER=${addresses[0]},${addresses[1]},${addresses[2]}
processes=()

kernel() {
    "$service" kernel "$@" >> "$work/log" 2>&1 &
    processes+=($!)
}
hosts() {
    for i in 1 2 3; do
        kernel --name "host$i" --listen "${addresses[i - 1]}" --peers "$peers" --data "$1/host$i" \
            --metrics "127.0.20.$i:4721"
    done
}
stop() {
    kill "-$1" "${processes[@]}"
    wait 2> /dev/null
    processes=()
}
keep() {
    cp -r "$1" "$2"
    find "$2" -name lock -delete
}
read_again() {
    cp -r "$1" "$work/again"
    hosts "$work/again"
    "$service" read > "$1.txt"
    stop KILL
    rm -r "$work/again"
}

hosts "$work/data"
"$service" write
for i in 1 2 3; do curl --silent --fail --noproxy '*' "127.0.20.$i:4721/metrics"; done |
    sed -n 's/^\(cmsl_[a-z_]*\)\(.*\) [^ ]*$/\1\2/p' | sed 's/="[^"]*"//g' | sort -u > metrics.txt
"$service" kernel backup whole.backup --data "$work/data/host1"
stop TERM
keep "$work/data" stopped
read_again stopped

# The logs of the logical servers begin with a snapshot here.
hosts "$work/data"
touch "$work/begin"
"$service" begin > "$work/begin" &
processes+=($!)
until grep -q 'on their way' "$work/begin"; do sleep 0.01; done
stop KILL
keep "$work/data" killed
read_again killed

# Here they have none, so all calls are replayed.
hosts "$work/young"
"$service" write
"$service" begin >> "$work/begin" &
processes+=($!)
until [ "$(grep -c 'on their way' "$work/begin")" = 2 ]; do sleep 0.01; done
stop KILL
if grep 'too early' "$work/begin"; then
    echo "the hosts were killed too late: begin again" >&2
    exit 1
fi
keep "$work/young" never-stopped
read_again never-stopped

# A backup that is restored by a clock far in the future. Release 0.2.0 admits no client to the result.
faketime '+100 years' "$service" kernel restore whole.backup --name host1 --listen "${addresses[0]}" \
    --data "$work/locked/host1"
keep "$work/locked" locked-out
kernel run --data "$work/locked/host1"
sleep 2
# Its logical servers cannot even form an epoch.
"$service" kernel backup locked-out.backup --data "$work/locked/host1" \
    --servers 'executive from,executive to,executive teller'
stop KILL

kernel init --name host1 --listen "${addresses[0]}" --data "$work/keys/host1"
for i in 2 3; do
    "$service" kernel invite "host$i" --data "$work/keys/host1" > "$work/join$i"
    kernel join "$work/join$i" --listen "${addresses[i - 1]}" --data "$work/keys/host$i"
    until [ "$(grep -c 'has joined' "$work/log")" -ge $((i - 1)) ]; do sleep 0.1; done
done
"$service" write
"$service" kernel invite --client reader --data "$work/keys/host1" > reader.key
stop TERM
keep "$work/keys" encrypted
for i in 1 2 3; do kernel run --data "$work/keys/host$i"; done
CMSL_CLUSTER=reader.key "$service" read > encrypted.txt
stop KILL
rm -r "$work"
