#!/usr/bin/env bash
# Records checks for a long time, kills a router halfway, and verifies the archive: a meta voter, three nodes and two routers on loopback.
# Prints the rate, what the archive takes, what `dnc audit verify` finds, and how long a history, a proof and a report take.
#
#   DNC       the binary (found in the target directory)
#   MINUTES   of load (10)
#   PORT      the first of the ports that are used (17400)
set -euo pipefail
# shellcheck source=tools/servers.sh
source "$(dirname "$0")/servers.sh"
seconds=$((${MINUTES:-10} * 60))
port="${PORT:-17400}"
cd "$work"
at() { echo "127.0.0.1:$((port + $1))"; }
timed() { TIMEFORMAT="  took %R s"; echo "\$ dnc $*"; time "$DNC" "$@"; }

mkdir archive
head -c 32 /dev/urandom | base64 >audit.key
export DNC_LOG=warn DNC_LOG_FORMAT=text DNC_ROUTER="http://$(at 0)"
start_server meta meta --id 1 --data-dir meta --voters "1=$(at 10)/$(at 11)" --listen "$(at 10)" --raft-listen "$(at 11)" --http-listen "$(at 12)"
for node in 20 30 40; do
    start_server "node-$node" node --data-dir "node-$node" --meta "$(at 10)" --listen "$(at $node)" --raft-listen "$(at $((node + 1)))" \
        --http-listen "$(at $((node + 2)))"
done
DNC_AUDIT__PLACE="file://$work/archive" DNC_AUDIT__KEY_FILE=audit.key \
    start_server router router --meta "$(at 10)" --grpc-listen "$(at 0)" --http-listen "$(at 1)"
start_server doomed router --meta "$(at 10)" --grpc-listen "$(at 2)" --http-listen "$(at 3)"
wait_for has_audit_key

"$DNC" bench generate --out lists --numbers 2000000 >/dev/null
"$DNC" import lists/* --list-date "$(date -u +%F)" >/dev/null
"$DNC" check 201-555-0123 >/dev/null || true
"$DNC" bench --numbers 2000000 --router "http://$(at 2)" --connections 1 --in-flight 2 --seconds $((seconds / 2)) >/dev/null 2>&1 &
(sleep $((seconds / 2)) && kill -KILL "${pids[doomed]}" && echo "a router was killed at $(date -u +%FT%T.%3NZ)") &
"$DNC" bench --numbers 2000000 --mode stream --connections 2 --in-flight 256 --seconds $seconds

timed audit prove 201-555-0123 proof.json
timed audit verify proof.json --public-key archive/public-key
timed audit verify archive --public-key archive/public-key
timed report
echo "bytes: $(du -sb archive | cut -f1) of the archive, $(wc -c <proof.json) of the proof"
echo "the routers' warnings:"
cat router.log doomed.log
