#!/bin/sh
# Creates the fixtures of a release: make.sh CMSL FOLDER. CMSL is the released command, and FOLDER is a new folder named after the version.
set -eu
cmsl=$(realpath "$1")
here=$(dirname "$(realpath "$0")")
mkdir "$2"
cd "$2"
work=$(mktemp -d)
program=$work/program
"$cmsl" build "$here/program" -o "$program"
# Release 0.1.0 wrote no schema.
[ ! -e "$work/schema.json" ] || cp "$work/schema.json" .

# Copies the data, without the files that every run recreates.
keep() {
    cp -r "$work/data" "$1"
    find "$1" \( -name '*.log' -o -name lock \) -delete
}
read_again() {
    cp -r "$1" "$work/again"
    "$cmsl" run "$program" --hosts 3 --data "$work/again" -- read "$2" > "$1.txt"
    rm -r "$work/again"
}

# The data after a clean shutdown. Some of it must be in snapshots.
"$cmsl" run "$program" --hosts 3 --data "$work/data" -- write
# A restart removes the log files that a snapshot has replaced.
"$cmsl" run "$program" --hosts 3 --data "$work/data" -- nothing || [ $? = 2 ]
keep stopped
ls stopped/*/*/snapshot-* > /dev/null
read_again stopped 0

# The same hosts, started by hand, are killed all at once while they serve two clients.
peers=$(tr ' ' '=' < stopped/addresses | paste -sd,)
CMSL_CLUSTER=$(cut -d' ' -f2 stopped/addresses | paste -sd,)
export CMSL_CLUSTER
processes=
while read -r name address; do
    "$program" kernel --name "$name" --listen "$address" --peers "$peers" --data "$work/data/$name" > "$work/$name.log" &
    processes="$processes $!"
done < stopped/addresses
"$program" begin > "$work/begin" &
processes="$processes $!"
until grep -q 'on their way' "$work/begin"; do sleep 0.01; done
"$cmsl" status --cluster "$CMSL_CLUSTER" --json > status.json
"$program" count > "$work/count" &
processes="$processes $!"
until grep -q acknowledged "$work/count"; do sleep 0.01; done
# shellcheck disable=SC2086  # several numbers
kill -KILL $processes
wait
{ cat "$work/begin"; tail -n 1 "$work/count"; } > killed.said
if grep 'too early' killed.said; then
    echo "the hosts were killed too late; run this script again" >&2
    exit 1
fi
keep killed
read_again killed "$(sed -n 's/acknowledged //p' killed.said)"

# The flags of the command and of the executable, one line per subcommand. In the help, each flag starts a line.
flags() {
    grep -o -e '[a-z]*--*[a-z][a-z-]*' | grep -e '^-' | sort -u | tr '\n' ' '
}
{
    for word in $("$cmsl" --help | sed -n '/^Commands:/,/^$/s/^  \([a-z]*\) .*/\1/p' | grep -v help); do
        echo "cmsl $word $("$cmsl" "$word" --help | sed -n 's/^ *\(-[-a-z, ]*\).*/\1/p' | flags)"
    done
    for word in kernel inspect; do
        echo "program $word $("$program" "$word" --help 2>&1 | sed 's/.*usage://' | flags)"
    done
} | sed 's/ $//' > flags.txt
(cd "$here" && "$cmsl" check checked.cmsl --effects --explain-parallel --message-format json) > check.json
rm -r "$work"
