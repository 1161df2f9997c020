#!/usr/bin/env bash
# Compares a cluster with Redis and PostgreSQL on this machine, each on core 1 and the load on core 0: a table, docs/bench-compare.json,
# and a section of docs/performance.md. Minutes: loading, and about a second for each figure of each round.
# With SECURED=1 each round measures all of it by turns in the clear and secured: TLS on all connections of the cluster, API keys for its
# callers, and Redis with TLS. Each round measures a cluster with a million opt-outs too, and one of three nodes.
#
#   DNC      the binary (found in the target folder)
#   NUMBERS  how many numbers are listed (10,000,000)
#   ROUNDS   rounds, of which the medians count (15)
#   SECURED  1: secured as well
#   NODES    storage nodes of the cluster (1)
#   NOTE     a word on what else the machine did, for the report
set -euo pipefail
cd "$(dirname "$0")/.."

folder="${CARGO_TARGET_DIR:-target}/release"
DNC_TESTS_BINARY="$(realpath "${DNC:-$folder/dnc}")"
export DNC_TESTS_BINARY
arguments=(--numbers "${NUMBERS:-10000000}" --rounds "${ROUNDS:-15}" --seconds 0.5 --nodes "${NODES:-1}" --note "${NOTE:-}" --variants)
if [ -n "${SECURED:-}" ]; then arguments+=(--secured); fi
exec "$folder/dnc-bench" "${arguments[@]}" --json docs/bench-compare.json --markdown docs/performance.md
