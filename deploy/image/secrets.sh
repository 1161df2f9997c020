#!/usr/bin/env bash
# Creates the secrets for the Compose cluster: a CA, the join tokens that processes use to get certificates, and the admin API key.
# Does nothing if the directory already exists.
#
#   DNC      the binary (default: the output of `make dist`)
#   SECRETS  the absolute path of the output directory (default: deploy/secrets). Clients need its ca.pem and admin.key
set -euo pipefail
cd "$(dirname "$0")/../.."

folder="${SECRETS:-deploy/secrets}"
case "$folder" in
    /* | deploy/secrets) ;;
    *) echo "SECRETS is $folder, but must be an absolute path, because Compose resolves it from another directory" >&2 && exit 1 ;;
esac
if [ -d "$folder" ]; then exit 0; fi
DNC="${DNC:-${CARGO_TARGET_DIR:-target}/dist/dnc}"

umask 077
rm -rf "$folder.part"
"$DNC" cert ca --out "$folder.part" --cluster compose
for role in node router; do awk -v role="$role" '$1 == role { print $2 }' "$folder.part/join-tokens" >"$folder.part/$role-token"; done
"$DNC" key generate --out "$folder.part/admin.key"
# The containers' user reads each file that it is given. Nobody else gets into the folder.
chmod 644 "$folder.part"/*
mv "$folder.part" "$folder"
