#!/usr/bin/env bash
# Builds the image in a folder that holds nothing but the Debian package, and has it do the main job there: a list, a check, an opt-out,
# and the same answers from a new container on the same volume. Needs root.
#
#   DNC  the binary (found in the target folder)
#   DEB  a package to take, instead of one that is made from the binary
set -euo pipefail
DEB="${DEB:+$(realpath "$DEB")}"
export DEB DNC="${DNC:+$(realpath "$DNC")}"
cd "$(dirname "$0")/../.."
# shellcheck source=tools/image/engine.sh
. tools/image/engine.sh

target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
if [ "${1:-}" != apart ]; then
    work="$(mktemp -d)"
    trap 'rm -rf "$work"' EXIT
    engine_prepare "$target/engine"
    if [ -n "$DEB" ]; then cp "$DEB" "$work/dnc_given.deb"; else OUT="$work" FAST=1 deploy/debian/build.sh; fi
    engine_apart tools/image/test-package.sh apart "$work"
    exit
fi

fail() {
    echo "!! $*" >&2
    exit 1
}
dnc() { docker exec dnc dnc "$@"; }

start() {
    local until=$((SECONDS + 90))
    docker run --detach --name dnc --network none --read-only --cap-drop ALL --volume dnc:/var/lib/dnc --volume "$PWD/lists:/lists:ro" \
        "$@" --data-dir /var/lib/dnc >/dev/null
    until dnc health >/dev/null 2>&1; do
        if [ "$SECONDS" -ge "$until" ]; then fail "not ready within 90 s: $(docker logs --tail 20 dnc 2>&1)"; fi
        sleep 0.2
    done
}

base="$(sed -n 's/^ARG BASE=//p' deploy/image/Dockerfile)"
grep -qxF "ARG BASE=$base" deploy/image/package.Dockerfile || fail "the two Dockerfiles have different bases"
engine_start "$target/engine"
engine_base "$base"

cd "$2"
dpkg-deb --fsys-tarfile dnc_*.deb | docker build --quiet --file usr/share/dnc/image/Dockerfile --tag dnc -

mkdir lists
printf '%s\n' 201-555-0100 201-555-0101 >lists/list.txt
chmod -R a+rX lists
start dnc dev
dnc import /lists/list.txt --list-date "$(date -u +%F)" --covers 201
dnc check 201-555-0123 --expect clear
dnc suppress add 201-555-0123 --reason "asked by phone" --added-by image-test
docker stop --time 20 dnc >/dev/null
docker rm dnc >/dev/null
start dnc dev
dnc check 201-555-0100 201-555-0123 --expect listed
dnc check 201-555-0177 --expect clear
docker stop --time 20 dnc >/dev/null
docker rm dnc >/dev/null
start dnc server --url https://localhost:7480
docker exec --env DNC_ROUTER=https://localhost:7400 --env DNC_CA=/var/lib/dnc/ca.crt --env DNC_KEY_FILE=/var/lib/dnc/admin.key \
    dnc dnc check 201-555-0100 201-555-0123 --expect listed
echo "All of it held."
