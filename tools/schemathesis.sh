#!/usr/bin/env bash
# Holds a running router against the document that it serves: schemathesis makes requests from /api/v1/openapi.json,
# good ones and bad ones, and fails on any answer that the document does not describe.
#
#   tools/schemathesis.sh         against a cluster of its own, with the sample lists loaded
#   tools/schemathesis.sh URL     against the router at this URL; it is written to
#
#   DNC       the binary (found in the target folder)
#   EXAMPLES  requests for each operation and phase (20)
#   SECONDS_MAX  after which it fails (3600)
#   SEED      of the requests (1)
#   ONLY      a regular expression for the paths to test (all)
set -euo pipefail
cd "$(dirname "$0")/.."
# shellcheck source=tools/servers.sh
source tools/servers.sh

samples=docs/samples
# The lists are dated today: a list that is too old answers nothing but UNKNOWN.
today="$(date -u +%F)"

# --- schemathesis, in an environment of its own ---------------------------------------------------

python="$(tools/python.sh tools/schemathesis.txt)"

# --- the router -----------------------------------------------------------------------------------

if [ $# -ge 1 ]; then
    url="${1%/}"
else
    start_dev
    url="$http_url"
    # Somewhere to put backups.
    export BACKUPS="$work/backups"
    mkdir "$BACKUPS"
    # Something to find: a list, a registry of each kind, an opt-out.
    "$DNC" import --list-date "$today" --covers 201 $samples/internal.csv --registry federal >/dev/null
    "$DNC" registry create partners --type partner >/dev/null
    "$DNC" suppress add +12015550123 --reason "asked by phone" --added-by api-test >/dev/null
fi

# --- the run --------------------------------------------------------------------------------------

echo "schemathesis against $url"
code=0
SCHEMATHESIS_HOOKS=schemathesis_hooks PYTHONPATH=tools PYTHONDONTWRITEBYTECODE=1 \
    timeout --signal=INT --kill-after=10 "${SECONDS_MAX:-3600}" \
    "$python" -m schemathesis.cli --config-file tools/schemathesis.toml run "$url/api/v1/openapi.json" \
    --url "$url" --no-color --generation-database=none ${ONLY:+--include-path-regex "$ONLY"} \
    --max-examples "${EXAMPLES:-20}" --seed "${SEED:-1}" || code=$?
if [ "$code" -ne 0 ] && [ -s "$work/dev.log" ]; then
    echo "what the cluster said last:" >&2
    tail -n 30 "$work/dev.log" >&2
fi
exit "$code"
