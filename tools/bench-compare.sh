#!/usr/bin/env bash
# Compares a cluster with Redis, Valkey, PostgreSQL and nginx, with the servers on core 1 and the load on core 0. Prints a table and,
# except with --against, writes it to docs/performance.md and docs/bench-compare.*. Arguments go to dnc-bench (see its --help):
#
#   tools/bench-compare.sh --rounds 5 --seconds 1 --only rest_check,rest_gate
#   tools/bench-compare.sh --against old/dnc
#
#   DNC  the binary under test (default: the release build in the target directory)
set -euo pipefail
cd "$(dirname "$0")/.."

target="$(realpath "${CARGO_TARGET_DIR:-target}")"
DNC_TESTS_BINARY="$(realpath "${DNC:-$target/release/dnc}")"
export DNC_TESTS_BINARY PATH="$PATH:$target/valkey/bin:/usr/sbin"
reports=(--json docs/bench-compare.json --svg docs/bench-compare.svg --markdown docs/performance.md)
if [[ " $*" == *" --against"* ]]; then reports=(); fi
exec "$target/release/dnc-bench" --production --dev --rounds 5 --seconds 1 "${reports[@]}" "$@"
