# shellcheck shell=bash disable=SC2034
# Starts the servers of a benchmark or a test. A script that sources this file gets an empty directory, $work. When the script
# exits, its background processes are killed and the directory is removed.
#
#   DNC  the binary (default: release/dnc in the target directory)

DNC="$(realpath -m "${DNC:-${CARGO_TARGET_DIR:-$(dirname "${BASH_SOURCE[0]}")/../target}/release/dnc}")"
work="$(mktemp -d)"
# The process ID of each server, by name.
declare -A pids=()

# The servers' data is discarded, so nothing waits for an orderly shutdown.
kill_background_processes() {
    local pid
    for pid in $(jobs -p); do
        { kill -KILL "$pid" && wait "$pid"; } 2>/dev/null || true
    done
    pids=()
}
trap 'kill_background_processes; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

# start_server NAME ARGUMENT...: runs `dnc ARGUMENT...` in the background, with its output in $work/NAME.log.
start_server() {
    local name="$1"
    shift
    : >"$work/$name.log"
    "$DNC" "$@" >>"$work/$name.log" 2>&1 &
    pids[$name]=$!
}

fail_with_logs() {
    tail -v -n 20 "$work"/*.log >&2
    echo "$1" >&2
    exit 1
}

# wait_for COMMAND...: repeats a command until it succeeds. Fails after 5 minutes, or when a server has exited.
wait_for() {
    local deadline=$((SECONDS + 300))
    local name
    until "$@" >/dev/null 2>&1; do
        for name in "${!pids[@]}"; do
            kill -0 "${pids[$name]}" 2>/dev/null || fail_with_logs "the server $name has exited"
        done
        [ "$SECONDS" -lt "$deadline" ] || fail_with_logs "not within 5 minutes: $*"
        sleep 0.1
    done
}

# start_dev [FLAG...]: starts `dnc dev` on free ports, with its data in $work/data, and waits until it is ready.
# Sets DNC_ROUTER, and http_url for the REST API.
start_dev() {
    start_server dev dev --data-dir "$work/data" --grpc-listen 127.0.0.1:0 --http-listen 127.0.0.1:0 "$@"
    # The addresses follow the line that says "ready".
    wait_for grep '^ *HTTP ' "$work/dev.log"
    DNC_ROUTER="$(awk '$1 == "gRPC" { print $2 }' "$work/dev.log")"
    export DNC_ROUTER
    http_url="$(awk '$1 == "HTTP" { print $2 }' "$work/dev.log")"
}

has_audit_key() { "$DNC" audit status | grep '^public key'; }
