#!/usr/bin/env bash
# Imports a large call log into `dnc dev`, and measures the report, the index and the history of one number.
#
#   DNC       the binary (found in the target directory)
#   CALLS     calls in the log, each to another number (10000000). The log takes 23 bytes for each
#   PORT      the first of the ports that are used (17500)
set -euo pipefail
DNC="$(realpath "${DNC:-${CARGO_TARGET_DIR:-target}/release/dnc}")" calls="${CALLS:-10000000}" port="${PORT:-17500}"
work="$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null; wait; rm -rf "$work"' EXIT
cd "$work"
export DNC_LOG=warn DNC_ROUTER="http://127.0.0.1:$port"
"$DNC" dev --data-dir data --grpc-listen "127.0.0.1:$port" --http-listen "127.0.0.1:$((port + 1))" >log 2>&1 &
server=$!

# Runs a command, and prints its time and the server's peak memory meanwhile.
measured() {
    echo 5 >"/proc/$server/clear_refs"
    local before TIMEFORMAT="  took %R s"
    before="$(awk '/VmRSS/ { print int($2 / 1024) }' "/proc/$server/status")"
    echo "\$ dnc $*"
    time "$DNC" "$@" | sed -n 1,12p
    echo "  memory: $before MiB before, $(awk '/VmHWM/ { print int($2 / 1024) }' "/proc/$server/status") MiB at most"
}

for _ in $(seq 120); do "$DNC" audit status 2>/dev/null | grep -q '^public key' && break || sleep 0.5; done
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
until grep -q 'TracerPid:.[1-9]' "/proc/$server/status"; do sleep 0.1; done
"$DNC" audit history 212-200-7919 >/dev/null
kill "$tracer"
wait "$tracer" || true
echo "a history opened $(grep -c '/blocks/.*\.calls' opened) of $(find data -path '*/blocks/*.calls' | wc -l) blocks of calls"
du -sh "$(find data -type d -name blocks)" "$(find data -type d -name index)"
