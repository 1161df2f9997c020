#!/usr/bin/env bash
# Makes what the Compose cluster is secured with, once: a CA and join tokens, by which its processes get their certificates, and the first
# admin's API key. What is there is left as it is.
#
#   DNC      the binary (found in the target folder)
#   SECRETS  the whole path of the folder that they are made in (deploy/secrets); callers need ca.pem and admin.key of it
set -euo pipefail
cd "$(dirname "$0")/../.."

folder="${SECRETS:-deploy/secrets}"
case "$folder" in
    /* | deploy/secrets) ;;
    *) echo "SECRETS must be a whole path: Compose reads it from another folder" >&2 && exit 1 ;;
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
