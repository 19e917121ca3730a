#!/bin/sh
# Runs the ledger while host4 has an executable that pays all fees to Dogwood Trading.
# Set CMSL to use an installed `cmsl` command.
set -eu
cd "$(dirname "$0")"
cmsl() { command ${CMSL:-cargo run --quiet --release --} "$@"; }

folder=$(mktemp -d)
trap 'rm -r "$folder"' EXIT
cmsl build . -o "$folder/ledger"

# Both names have 15 characters, so nothing else in the executable moves.
LC_ALL=C sed 's/the common fund/Dogwood Trading/g' "$folder/ledger" > "$folder/cheating"
chmod +x "$folder/cheating"

cmsl run "$folder/ledger" --byzantine 1 --wrong "host4=$folder/cheating"
