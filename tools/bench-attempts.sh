#!/usr/bin/env bash
# Measures attempt limits on `dnc dev`: the REST gate's rate with and without a limit for every number, and the memory
# and disk for many numbers with an attempt.
#
#   DNC        the binary (found in the target directory)
#   ROUNDS     interleaved rounds of the gate (5)
#   MILLIONS   millions of numbers that get a reported call (10)
set -euo pipefail
# shellcheck source=tools/servers.sh
source "$(dirname "$0")/servers.sh"
script="$(realpath "$(dirname "$0")/../tests/bench/src/wrk.lua")"
cd "$work"
ulimit -n "$(ulimit -Hn)"
export DNC_LOG=warn
start_dev

# Prints $2 numbers from position $1 of a sequence without repeats, each followed by $3. No exchange is N11.
numbers() {
    awk -v from="$1" -v count="$2" -v suffix="$3" 'BEGIN {
        for (step = from; step < from + count; step++) {
            line = step * 1000003 % 51200000
            printf "1%d%d%d%s\n", 212 + line % 8, 2 + int(line / 8) % 8, 200000 + int(line / 64), suffix
        }
    }'
}

# Prints the gate's rate in mode $1 with $2 connections, for new numbers. Every call must be allowed.
gate_rate() {
    "$DNC" policy set --attempts "$1" >/dev/null 2>&1
    numbers "$position" 300000 ' 0' |
        wrk -t 1 -c "$2" -d 3s --script "$script" "$http_url/api/v1/dnc/gate/" 204 '' 403 LISTED |
        awk -F '[:,}]' '/^\{/ { printf "%d", $2 * 1e6 / $4; exit $10 + $12 > 0 }'
}

seq -f '%g2000000' 212 219 >list.txt
"$DNC" import list.txt --covers "$(seq -s , 212 219)" --list-date "$(date -u +%F)" >/dev/null
"$DNC" policy add-attempts 3 --hours 24 --citation benchmark >/dev/null 2>&1
position=0
for connections in 64 256 1024; do
    for _ in $(seq "${ROUNDS:-5}"); do
        usual="$(gate_rate off $connections)"
        limited="$(gate_rate enforce $connections)"
        echo "$connections connections: $usual/s without a limit, $limited/s with one ($((100 * limited / usual))%)"
        position=$((position + 300000))
    done
done

for million in $(seq "${MILLIONS:-10}"); do
    { echo to,start_epoch; numbers $((position + million * 1000000)) 1000000 ",$(($(date +%s) + 1))"; } >calls.csv
    "$DNC" calls import calls.csv >import.log 2>&1 || { cat import.log; exit 1; }
    memory="$(awk '/VmRSS/ { print int($2 / 1024) }' "/proc/${pids[dev]}/status")"
    echo "$million million numbers: $memory MiB of memory, $(du -sm data | cut -f 1) MiB of disk, after $SECONDS s"
done
