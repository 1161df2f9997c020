#!/usr/bin/env bash
# Unpacks Asterisk from another Debian suite, because Debian 12 has none, and prints the directory. Nothing is installed.
#
#   asterisk.sh SUITE    `bullseye` has Asterisk 16, and `sid` the current version
#
# It uses the Debian mirror that apt is configured with, or $DEBIAN_MIRROR. apt verifies the signatures, with a state of its own.
set -euo pipefail

suite=${1:?name a Debian suite}
root=$(realpath -m "${CARGO_TARGET_DIR:-$(dirname "$0")/../../target}")/integrations/asterisk-$suite
if [ ! -d "$root" ]; then
    # shellcheck disable=SC2016
    mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | sed -n 1p)}
    state=$(mktemp -d)
    trap 'rm -rf "$state" "$root.part"' EXIT
    # apt downloads as an unprivileged user.
    chmod 755 "$state"
    mkdir -p "$state/lists/partial" "$state/archives/partial" "$root.part"
    # With no package marked as installed, apt downloads every library, including libc.
    touch "$state/status"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] ${mirror:-http://deb.debian.org/debian} $suite main" >"$state/sources.list"
    apt=(apt-get -qq -o Dir::Etc::SourceList="$state/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$state/lists"
        -o Dir::State::Status="$state/status" -o Dir::Cache="$state" -o Debug::NoLocking=true
        -o Acquire::Languages=none -o Acquire::IndexTargets::deb::DEP-11::DefaultEnabled=false)
    echo "unpacking Asterisk from Debian $suite (first time only)" >&2
    "${apt[@]}" update --error-on=any >&2
    "${apt[@]}" install --download-only --no-install-recommends asterisk >&2
    for package in "$state"/archives/*.deb; do dpkg-deb --extract "$package" "$root.part"; done
    mv "$root.part" "$root"
fi
echo "$root"
