#!/usr/bin/env bash
# Runs bench_tenants.py, which fills `dnc server` with tenants, and prints what they cost.
#
#   DNC    the binary (found in the target directory)
#   SIZES  the counts of tenants at which to measure (100,1000,10000)
set -euo pipefail
tools="$(dirname "$0")"
# shellcheck source=tools/servers.sh
source "$tools/servers.sh"

read -r grpc http < <(python3 -c 'import socket
print(*(f"127.0.0.1:{it.getsockname()[1]}" for it in [socket.create_server(("127.0.0.1", 0)) for _ in range(2)]))')
DNC_LOG=warn DNC_EVENTS__PRIVATE_TARGETS=127.0.0.0/8 start_server server server --data-dir "$work/data" \
    --behind-proxy --url "https://$http" --grpc-listen "$grpc" --http-listen "$http"
wait_for grep /setup/ "$work/server.log"
export DNC_ROUTER="https://$grpc" DNC_CA="$work/data/ca.crt" DNC_KEY_FILE="$work/data/admin.key"
python3 "$tools/bench_tenants.py" "$DNC" "$http" "${pids[server]}" "$work/data" "${SIZES:-100,1000,10000}" ||
    fail_with_logs "the benchmark failed"
