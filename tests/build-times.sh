#!/usr/bin/env bash
# Prints the processor time of first builds with this commit and with an earlier one, and their ratios.
# Both run at the same time, so that a machine whose speed varies treats them alike.
#
#   tests/build-times.sh COMMIT [STEP...]     The steps are: readme plain sim gateway tests
#
# `plain` needs `readme` before it, and `sim` and `gateway` need `plain`.
set -euo pipefail
cd "$(dirname "$0")/.."
earlier=$1
shift
[ $# -gt 0 ] || set -- readme plain sim gateway tests
top=$(mktemp -d)
echo "The clones and their logs are in $top."

perform() {
    case $1 in
        readme) cargo run --release -- build examples/air-traffic-control -o built/example ;;
        plain) target/release/cmsl new plain && target/release/cmsl build plain -o built/plain ;;
        sim) target/release/cmsl sim plain ;;
        gateway) target/release/cmsl build examples/stock -o built/stock ;;
        tests) rm -rf plain built && cargo test --workspace ;;
        *) return 2 ;;
    esac
}

measure() (
    cd "$top/$1"
    export CMSL_HOME=$top/$1-home
    TIMEFORMAT='%U %S'
    { time perform "$2" > "$top/$1-$2.log" 2>&1; } 2> "$top/$1.time"
)

for side in old new; do git clone -q . "$top/$side"; done
git -C "$top/old" checkout -q "$earlier"
for step in "$@"; do
    measure old "$step" &
    measure new "$step"
    wait $!
    paste "$top"/{old,new}.time | awk -v step="$step" \
        '{ printf "%-8s %5.0f s before, %5.0f s now: %.2f\n", step, $1 + $2, $3 + $4, ($3 + $4) / ($1 + $2) }'
done
