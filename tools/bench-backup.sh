#!/usr/bin/env bash
# Measures what the change log costs the opt-out rate, and how long a restore takes, on `dnc dev`: 3 replicas on this machine.
#
#   NUMBERS   the size of the list (258500000)
#   OPT_OUTS  the count of opt-outs (1000000)
#   ROUNDS    interleaved runs with and without a backup location (3)
set -euo pipefail
# shellcheck source=tools/servers.sh
source "$(dirname "$0")/servers.sh"

place="file://$work/backups"

stop() {
    kill_background_processes
    rm -rf "$work/data"
}

# A new cluster with these flags.
start() {
    stop
    start_dev "$@"
    wait_for "$DNC" cluster status
}

# is_logged TIME: whether the change log is complete through that time.
is_logged() {
    [[ "$("$DNC" backup list "$place" | awk '/written through/ { print $NF }')" > "$1" ]]
}
catch_up() { wait_for is_logged "$(date -u +%FT%T.999Z)"; }

# A new cluster with an empty backup location, and its first backup.
start_backed_up() {
    stop
    rm -rf "$work/backups"
    mkdir "$work/backups"
    start --backup-place "$place"
    catch_up
}

# timed LABEL COMMAND...
timed() {
    local label="$1" began=$EPOCHREALTIME
    shift
    "$@" >/dev/null
    awk -v label="$label" -v began="$began" -v now="$EPOCHREALTIME" 'BEGIN { printf "%-44s %8.1f s\n", label, now - began }'
}

cat >"$work/opt-out.lua" <<'LUA'
local sent = 0
request = function()
  sent = sent + 1
  local body = string.format('{"phone_number":"+1%d555%04d","reason":"benchmark","added_by":"wrk"}', 201 + sent % 9, sent % 9973)
  return wrk.format("POST", "/api/v1/dnc/suppression", { ["content-type"] = "application/json" }, body)
end
LUA
single() {
    wrk -t1 -c64 -d10s -s "$work/opt-out.lua" "$http_url" |
        awk -v label="$1" '/Non-2xx/ { exit 1 } /Requests\/sec/ { printf "%-44s %8.0f /s\n", label, $2 }'
}
bulk() { "$DNC" suppress bulk-add "$work/opt-outs.txt" --reason benchmark --added-by benchmark 2>>"$work/dev.log"; }

"$DNC" generate --numbers "${OPT_OUTS:-1000000}" --seed 2 --order random --format digits --out "$work/opt-outs.txt" >/dev/null
for _ in $(seq "${ROUNDS:-3}"); do
    start
    single "single opt-outs, no backup"
    timed "bulk opt-outs, no backup" bulk
    start_backed_up
    single "single opt-outs, with the change log"
    timed "bulk opt-outs, with the change log" bulk
    timed "  until the log has them" catch_up
done

start_backed_up
"$DNC" generate --numbers "${NUMBERS:-258500000}" --out "$work/list.txt" >/dev/null
"$DNC" import "$work/list.txt" --everywhere --list-date "$(date -u +%F)" >/dev/null
rm "$work/list.txt"
bulk >/dev/null
catch_up
wait_for compgen -G "$work/backups/changes-*/lists/*.blocks"
mkdir "$work/full"
timed "full backup" "$DNC" backup create "file://$work/full"
du -sh "$work/full" "$work"/backups/changes-* | sed "s|$work/||"
start
timed "restore, everything from the change log" "$DNC" backup restore "$place" --latest
start
timed "restore, everything from a full backup" "$DNC" backup restore "file://$work/full" --latest
