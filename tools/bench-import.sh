#!/usr/bin/env bash
# Measures imports: three meta voters, three nodes and a router, each its own process on loopback, load made-up lists
# (`dnc generate`) of several sizes, one after the other as versions of one registry. Prints, for each, the time from the first
# byte to the acknowledgement (active, and answered by all replicas), and the peak memory of each process so far.
#
#   SIZES  numbers of each list, in this order (10000000,50000000)
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=tools/servers.sh
source tools/servers.sh

# The peak resident memory of each process, MB.
peaks() {
    local name
    for name in "${!pids[@]}"; do
        awk -v name="$name" '/^VmHWM/ { printf "  %-10s %6.0f MB\n", name, $2 / 1000 }' "/proc/${pids[$name]}/status"
    done | sort
}

base="${PORT:-17500}"
voters="" meta=""
for id in 1 2 3; do
    service="127.0.0.1:$((base + 10 * id))"
    voters="$voters${voters:+,}$id=$service/127.0.0.1:$((base + 10 * id + 1))"
    meta="$meta${meta:+,}$service"
done
for id in 1 2 3; do
    start_server "meta-$id" meta --id "$id" --data-dir "$work/meta-$id" --voters "$voters" --http-listen 127.0.0.1:0 \
        --listen "127.0.0.1:$((base + 10 * id))" --raft-listen "127.0.0.1:$((base + 10 * id + 1))"
done
for id in 1 2 3; do
    service="127.0.0.1:$((base + 40 + 10 * id))" raft="127.0.0.1:$((base + 40 + 10 * id + 1))"
    start_server "node-$id" node --data-dir "$work/node-$id" --listen "$service" --raft-listen "$raft" --http-listen 127.0.0.1:0 \
        --advertise "$service" --advertise-raft "$raft" --meta "$meta"
done
http="127.0.0.1:$((base + 91))"
export DNC_ROUTER="http://127.0.0.1:$((base + 90))"
mkdir "$work/spool"
start_server router router --meta "$meta" --grpc-listen "127.0.0.1:$((base + 90))" --http-listen "$http" --spool-dir "$work/spool"
wait_for curl -sf --max-time 5 "http://$http/readyz"

echo "commit $(git rev-parse --short HEAD 2>/dev/null || echo unknown), $(date -u +%F), $(nproc) cores"
sizes="${SIZES:-10000000,50000000}"
for size in ${sizes//,/ }; do
    "$DNC" generate --numbers "$size" --out "$work/list.txt" >/dev/null
    began=$(date +%s%N)
    # The first list covers what the next ones do; each is larger by more than the guard allows.
    "$DNC" import "$work/list.txt" --list-date "$(date -u +%F)" --everywhere --force >"$work/import.txt" 2>"$work/import.err" ||
        { cat "$work/import.txt" "$work/import.err" >&2; exit 1; }
    took_ms=$((($(date +%s%N) - began) / 1000000))
    awk -v n="$size" -v ms="$took_ms" 'BEGIN { printf "%d numbers: %.1f s, %.2f million numbers/s; peak memory so far:\n", n, ms / 1000, n / ms / 1000 }'
    peaks
done
