#!/usr/bin/env bash
# Measures a cluster in one process with generated lists: `dnc bench` in each of its modes. Figures are comparable only between
# runs on the same machine; here the load generator and the cluster share it.
#
#   NUMBERS  how many numbers are listed (2,000,000)
#   SECONDS_EACH  how long each mode is measured (10)
set -euo pipefail
# shellcheck source=tools/servers.sh
source "$(dirname "$0")/servers.sh"

numbers="${NUMBERS:-2000000}"
seconds="${SECONDS_EACH:-10}"
start_dev --no-audit

population=(--numbers "$numbers" --areas 5 --seed 1)
"$DNC" bench generate "${population[@]}" --out "$work/lists"
"$DNC" import "$work"/lists/*.txt
for mode in unary bulk packed stream; do
    printf '\n%s\n' "$mode"
    in_flight=16
    [ "$mode" != bulk ] && [ "$mode" != packed ] || in_flight=2
    [ "$mode" != stream ] || in_flight=256
    "$DNC" bench "${population[@]}" --mode "$mode" --connections 4 --in-flight "$in_flight" --seconds "$seconds"
done
