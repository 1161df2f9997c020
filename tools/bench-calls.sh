#!/usr/bin/env bash
# Imports a large call log into `dnc dev`, and measures the report, the index and the history of one number.
#
#   DNC       the binary (found in the target directory)
#   CALLS     calls in the log, each to another number (10000000). The log takes 23 bytes for each
set -euo pipefail
# shellcheck source=tools/servers.sh
source "$(dirname "$0")/servers.sh"
calls="${CALLS:-10000000}"
cd "$work"
export DNC_LOG=warn
start_dev
server="${pids[dev]}"

# Runs a command, and prints its time and the server's peak memory meanwhile.
measured() {
    echo 5 >"/proc/$server/clear_refs"
    local before TIMEFORMAT="  took %R s"
    before="$(awk '/VmRSS/ { print int($2 / 1024) }' "/proc/$server/status")"
    echo "\$ dnc $*"
    time "$DNC" "$@" | sed -n 1,12p
    echo "  memory: $before MiB before, $(awk '/VmHWM/ { print int($2 / 1024) }' "/proc/$server/status") MiB at most"
}

wait_for has_audit_key
"$DNC" bench generate --out lists --numbers 2000000 >/dev/null
"$DNC" import lists/* --list-date "$(date -u +%F)" >/dev/null
awk -v calls="$calls" -v now="$(($(date +%s) + 1))" 'BEGIN {
    print "to,start_epoch"
    for (step = 0; calls > 0; step++) {
        line = step * 7919 % 160000000
        # N11 is not an exchange.
        if (int(line / 10000) % 100 == 11) continue
        calls--
        printf "%d%d,%d\n", 212 + int(line / 8000000), 2000000 + line % 8000000, now
    }
}' >cdr.csv

measured calls import cdr.csv
measured audit index
measured report
measured audit history 212-200-0000
strace -f -qq -e trace=openat -o opened -p "$server" &
tracer=$!
wait_for grep 'TracerPid:.[1-9]' "/proc/$server/status"
"$DNC" audit history 212-200-7919 >/dev/null
kill "$tracer"
wait "$tracer" || true
echo "a history opened $(grep -c '/blocks/.*\.calls' opened) of $(find data -path '*/blocks/*.calls' | wc -l) blocks of calls"
du -sh "$(find data -type d -name blocks)" "$(find data -type d -name index)"
