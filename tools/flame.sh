#!/usr/bin/env bash
# Draws where the time of a cluster goes while it is asked: a flame graph of everything on core 1, where the bench runs the servers, as
# docs/flame-WORK.svg. Needs perf, inferno, and the right to use them (root, or kernel.perf_event_paranoid = -1).
#
#   tools/flame.sh packed_bulk stream        the works of dnc-bench: packed_bulk, stream, unary, unary_frames, json_bulk, idle
#   DNC                                       the binary (found in the target folder)
set -euo pipefail
cd "$(dirname "$0")/.."

folder="${CARGO_TARGET_DIR:-target}/release"
DNC_TESTS_BINARY="$(realpath "${DNC:-$folder/dnc}")"
work_folder="$(mktemp -d)"
# The servers' binary lies in here while they run, and perf reads its names from it.
export DNC_TESTS_BINARY TMPDIR="$work_folder"
# The bench ends its servers itself, so it is waited for and never killed.
trap 'wait; rm -rf "$work_folder"' EXIT

for work in "$@"; do
    log="$work_folder/$work.log"
    "$folder/dnc-bench" --alone --rounds 1 --seconds 12 --only "$work" --json "$work_folder/$work.json" >"$log" 2>&1 &
    bench=$!
    until grep -q "the cluster is loaded" "$log"; do
        kill -0 "$bench" 2>/dev/null || { cat "$log" >&2; exit 1; }
        sleep 0.2
    done
    # The first seconds are for caches to fill and connections to open.
    sleep 3
    perf record --quiet --freq 499 --cpu 1 --call-graph dwarf,16384 --output "$work_folder/perf.data" sleep 6
    perf script --input "$work_folder/perf.data" --no-inline 2>/dev/null | inferno-collapse-perf --quiet >"$work_folder/folded"
    inferno-flamegraph --title "$work: all servers on one core" --minwidth 0.2 <"$work_folder/folded" >"docs/flame-$work.svg"
    wait "$bench"
    echo "docs/flame-$work.svg"
done
