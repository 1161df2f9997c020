#!/usr/bin/env bash
# Builds the binary of an earlier release once, and keeps it outside of the clone: tests upgrade a cluster from it.
#
#   tools/released-binary.sh RELEASE     a commit that tests/released/releases.toml names
#
#   DNC_RELEASED  where binaries are kept, as RELEASE/dnc (~/.cache/dnc/released)
set -euo pipefail

release="${1:?which release?}"
kept="$(realpath -m "${DNC_RELEASED:-$HOME/.cache/dnc/released}")"
cd "$(dirname "$0")/.."
binary="$kept/$release/dnc"
if [ -x "$binary" ]; then
    echo "$binary is there"
    exit
fi

# A folder for each release: cargo tells sources apart by where they lie. What they are built with is shared.
source="$kept/$release/source"
mkdir -p "$kept/$release"
exec 9>"$kept/lock"
flock 9
stop() { git worktree remove --force "$source" 2>/dev/null || rm -rf "$source"; }
trap stop EXIT
stop
git worktree add --detach "$source" "$release"
(cd "$source" && CARGO_TARGET_DIR="$kept/target" cargo build --release --workspace --bin dnc)
# Whole or not at all.
cp "$kept/target/release/dnc" "$binary.new"
mv "$binary.new" "$binary"
echo "$binary is built"
