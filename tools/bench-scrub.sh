#!/usr/bin/env bash
# Runs bench_scrub.py, which compares `dnc scrub` with DuckDB, against `dnc dev`.
#
#   tools/bench-scrub.sh PAGE [ROWS]
set -euo pipefail
tools="$(dirname "$0")"
# shellcheck source=tools/servers.sh
source "$tools/servers.sh"

python="$("$tools/python.sh" tools/duckdb.txt)"
start_dev
"$python" "$tools/bench_scrub.py" "$DNC" "$@"
