#!/usr/bin/env bash
# The demo: starts a cluster in one process, loads the sample lists, checks some numbers and verifies each result.
#
# It uses a temporary directory and free ports, and exits with 1 if a result was unexpected.
#
#   KEEP=1    keep the cluster running on the default ports, until Ctrl-C
#   DEMO_DIR  with KEEP, the data directory (default: ./data); can be reused from an earlier demo
#   DNC       the binary (default: debug/dnc in the target directory)
set -euo pipefail
cd "$(dirname "$0")/.."

DNC="${DNC:-${CARGO_TARGET_DIR:-target}/debug/dnc}"
samples=docs/samples
# The lists are dated today, so that the answers do not depend on the day of the run: a list's own date is what
# counts, and nobody can make it newer than its file says.
today="$(date -u +%F)"
failures=0
work="$(mktemp -d)"
cluster=""

if [ -z "${KEEP:-}" ]; then
    data="$work/data"
    listen=(--grpc-listen 127.0.0.1:0 --http-listen 127.0.0.1:0)
else
    data="${DEMO_DIR:-./data}"
    listen=()
fi

stop() {
    if [ -n "$cluster" ] && kill -0 "$cluster" 2>/dev/null; then
        kill -TERM "$cluster"
        wait "$cluster" || true
    fi
    rm -rf "$work"
}
trap stop EXIT
trap 'exit 130' INT TERM

# --- what the transcript is made of -------------------------------------------------------------

title() { printf '\n== %s\n' "$*"; }

# Shows a command as a person would type it, runs it, shows its output, and keeps that in $answer and its exit code in $code.
answer=""
code=0
run() {
    printf '$ %s\n' "$(shown "$@")"
    code=0
    answer="$("$@" 2>&1)" || code=$?
    printf '%s\n' "${answer//"$work"\//}"
}

# Like `run` or `rest`, for results that are verified but would make the transcript long.
unseen() { "$@" >/dev/null; }

shown() {
    local words=() word
    for word in "$@"; do
        case "$word" in
            "$DNC") words+=(dnc) ;;
            "$work"/*) words+=("${word#"$work"/}") ;;
            *[!a-zA-Z0-9_./:,=+@-]*) words+=("'$word'") ;;
            *) words+=("$word") ;;
        esac
    done
    echo "${words[*]}"
}

# Asks the REST API. curl may be missing on a fresh machine; bash can speak enough HTTP by itself.
rest() {
    local path="$1"
    printf '$ curl http://%s%s\n' "$http" "$path"
    if command -v curl >/dev/null; then
        answer="$(curl -sS --max-time 10 "http://$http$path" 2>&1)" || true
    else
        exec 3<>"/dev/tcp/${http%:*}/${http##*:}"
        printf 'GET %s HTTP/1.0\r\nHost: %s\r\n\r\n' "$path" "$http" >&3
        answer="$(timeout 10 sed '1,/^\r\{0,1\}$/d' <&3)" || true
        exec 3>&-
    fi
    code=0
    printf '%s\n' "$answer"
}

# Holds the answer against what it must contain, and the exit code against what it must be.
expect() {
    local want_code="$1" want
    shift
    if [ "$code" != "$want_code" ]; then
        failures=$((failures + 1))
        printf '!! expected exit code %s, got %s: %s\n' "$want_code" "$code" "$answer"
    fi
    for want in "$@"; do
        if ! grep -qF -- "$want" <<<"$answer"; then
            failures=$((failures + 1))
            printf '!! expected %s in: %s\n' "$want" "$answer"
        fi
    done
}

# --- the cluster ----------------------------------------------------------------------------------

# In its own process group, so that Ctrl-C reaches it once, from here.
set -m
"$DNC" dev --data-dir "$data" "${listen[@]}" >"$work/out" 2>"$work/err" &
cluster=$!
set +m

waited=0
until grep -q '^ready' "$work/out"; do
    if ! kill -0 "$cluster" 2>/dev/null; then
        cat "$work/out" "$work/err" >&2
        echo "the cluster did not start" >&2
        cluster=""
        exit 1
    fi
    waited=$((waited + 1))
    if [ "$waited" -gt 900 ]; then
        cat "$work/out" "$work/err" >&2
        echo "the cluster was not ready within 90 s" >&2
        exit 1
    fi
    sleep 0.1
done
grpc="$(sed -n 's/^ *gRPC *\(http[^ ]*\).*/\1/p' "$work/out")"
http="$(sed -n 's|^ *HTTP *http://\([^ ]*\).*|\1|p' "$work/out")"
export DNC_ROUTER="$grpc"
echo "Started a local cluster at http://$http"

# What an interrupted demo may have left.
"$DNC" suppress remove +12015550123 --reason "demo setup" >/dev/null 2>&1 || true

# --- the transcript -------------------------------------------------------------------------------

title "Load a sample of the National DNC Registry, for area code 201"
federal="$work/$(date -u +%Y-%-m-%-d)_201_1B4E28BA.txt"
cp $samples/2026-11-9_201_*.txt "$federal"
run "$DNC" import "$federal"
expect 0 "federal version" "6 numbers"
unseen run "$DNC" import --list-date "$today" --covers 201 $samples/full_201.txt.zip
expect 0 "federal version" "6 unchanged"

title "Call only a CLEAR number. Without a list for its area code, a number is UNKNOWN"
run "$DNC" check 201-555-0123 201-555-0100 212-555-0100
expect 1 "CLEAR" "LISTED" "federal_dnc_registry" "of $today" "UNKNOWN" "not_covered"
unseen rest /api/v1/dnc/check/+12015550100
expect 0 '"verdict":"LISTED"' '"may_call":false' '"on_dnc_list":true' '"federal_dnc_registry"' "\"list_date\":\"$today\""
unseen rest /api/v1/dnc/check/2015550123
expect 0 '"verdict":"CLEAR"' '"may_call":true' '"on_dnc_list":false'
unseen rest /api/v1/dnc/check/2125550100
expect 0 '"verdict":"UNKNOWN"' '"not_covered"' '"may_call":false'
unseen rest /api/v1/dnc/check/5550100
expect 0 "not a phone number"
unseen run "$DNC" check 2015550100 2015550123 nonsense -o json
expect 2 '"verdict":"LISTED"' '"verdict":"CLEAR"' '"error":"not a phone number'

title "Scrub a lead file"
run "$DNC" scrub $samples/leads.csv --out "$work/scrubbed"
expect 0 "valid until" "receipt.html"
unseen run cat "$work/scrubbed/clean.csv" "$work/scrubbed/blocked.csv"
expect 0 "Lead B,07030,(201) 555-0123," "Lead C,07302,201-555-0124,201-555-0100,LISTED" "555-0125,,INVALID"

title "Someone asks not to be called, which applies immediately"
run "$DNC" suppress add 201-555-0123 --reason "asked by phone"
expect 0 "+12015550123 is listed in internal"
run "$DNC" check 201-555-0123
expect 1 "LISTED" "consumer_opt_out"
unseen rest /api/v1/dnc/check/2015550123
expect 0 '"verdict":"LISTED"' '"consumer_opt_out"'
unseen run "$DNC" suppress remove 201-555-0123 --reason "demo cleanup"
expect 0 "1 entry"
unseen run "$DNC" check "(201) 555-0123"
expect 0 "+12015550123" "CLEAR"

# Other formats: Canada's XML and plain CSV.
unseen run "$DNC" registry add dncl --type federal --jurisdiction CA
expect 0 "dncl"
unseen run "$DNC" import --registry dncl --list-date "$today" $samples/dncl_full_ac_416.xml
expect 0 "dncl version" "3 numbers"
unseen run "$DNC" check 416-555-0123
expect 1 "LISTED" "federal_dnc_registry" "dncl"
unseen run "$DNC" registry add partners --type partner
expect 0 "partners"
unseen run "$DNC" import --registry partners --list-date "$today" --covers 201 $samples/internal.csv
expect 0 "partners version"
unseen run "$DNC" check +12015550100
expect 1 "LISTED" "federal_dnc_registry" "partner_list"
unseen run "$DNC" registry list
expect 0 "federal" "dncl" "partners" "internal"

if [ "$failures" -ne 0 ]; then
    title "Unexpected results: $failures. See the lines that start with !! above."
    sed 's/^/log: /' "$work/err" | tail -n 50 >&2
    exit 1
fi
title "All results were as expected."
if [ -z "${KEEP:-}" ]; then
    echo "Next, start a cluster to try yourself, with its web console: make demo KEEP=1"
    exit 0
fi

echo
echo "The cluster keeps running until you press Ctrl-C."
cat "$work/out"
echo "(the dnc binary is $DNC)"
wait "$cluster" || true
