#!/usr/bin/env bash
# Runs the tests of the crates that have changed. It selects tests instead of packages, because a build of fewer packages has other
# features and would compile the dependencies again.
#
#   tools/check.sh [BASE]    also counts the commits since BASE, not only uncommitted changes
set -euo pipefail
cd "$(dirname "$0")/.."

changed="$(git diff --name-only --no-renames --merge-base "${1:-HEAD}" && git ls-files --others --exclude-standard)"

# Prints the nextest filter for a file: its nearest crate, if it has one.
filter() {
    local directory="$1"
    case "$1" in
        Cargo.toml | Cargo.lock) echo 'all()' && return ;;
        tests/fuzz/* | tests/console/* | tests/clients/* | tests/harness/* | tests/hours/* | tests/integrations/*) return ;;
        # The handlers of all services, and the console's routes, are tested through the whole router.
        router/api/* | router/transport/* | router/console/* | router/services/scrub/* | router/services/*/src/api/*) echo 'package(=dnc-router)' ;;
    esac
    while directory="$(dirname "$directory")" && [ "$directory" != . ]; do
        if [ -f "$directory/Cargo.toml" ]; then
            sed -n '0,/^name = /s/^name = "\(.*\)"$/package(=\1)/p' "$directory/Cargo.toml"
            return
        fi
    done
}

filters="$(while read -r file; do filter "$file"; done <<<"$changed" | sort -u | paste -sd '|')"
if [ -z "$filters" ]; then
    echo "no crate has changed, so no test was run"
    exit
fi
set -x
cargo nextest run --workspace --no-fail-fast -E "$filters"
