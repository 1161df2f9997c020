#!/usr/bin/env bash
# Lints and builds the Python and Node clients (docs/clients.md), and writes the packages to clients/ in the target directory.
#
#   clients.sh           lint and build
#   clients.sh format    fixes the formatting of the Node client
#
# It works on a copy of the sources, so generated types and node_modules stay out of the tree.
set -euo pipefail
cd "$(dirname "$0")/.."

root=$PWD
out=$(realpath -m "${CARGO_TARGET_DIR:-target}")/clients
work=$out/build

if [ "$(node -p 'parseInt(process.versions.node) >= 20' 2>/dev/null)" != true ]; then
    echo "the Node client needs Node.js 20 or later, with npm" >&2
    exit 1
fi
# node_modules is in the parent of the copy, so that it outlives a build.
mkdir -p "$work"
if ! cmp -s clients/node/package-lock.json "$work/node_modules/installed-lock.json"; then
    cp clients/node/package.json clients/node/package-lock.json "$work"
    (cd "$work" && npm ci --ignore-scripts --no-audit --no-fund && cp package-lock.json node_modules/installed-lock.json)
fi
PATH=$work/node_modules/.bin:$PATH

formatting() {
    prettier --config tests/console/prettier.json --log-level warn "$1" clients/node tests/clients/*.mjs \
        '!clients/node/package-lock.json' '!clients/node/dist' '!clients/node/src/openapi.ts'
}
if [ "${1:-}" = format ]; then
    formatting --write
    exit
fi

version=$(sed -n 's/^version = "\(.*\)"$/\1/p' Cargo.toml)
if ! grep -qxF "version = \"$version\"" clients/python/pyproject.toml || ! grep -qF "\"version\": \"$version\"" clients/node/package.json; then
    echo "set the version in clients/python/pyproject.toml and clients/node/package.json to $version, as in Cargo.toml" >&2
    exit 1
fi

python=$(tools/python.sh tools/clients.txt)
lint=$(tools/python.sh tools/lint.txt)
rm -rf "$work/python" "$work/node" "$out"/*.whl "$out"/*.tgz
# An install from a source directory leaves build products there.
tar --create --dereference --directory clients --exclude node_modules --exclude dist python node | tar --extract --directory "$work"

"$lint" -m ruff check --no-cache --quiet clients/python tests/clients
cd "$work/python"
"$python" -m hatchling build --target wheel --directory "$out"
MYPYPATH=src "$lint" -m mypy --config-file= --strict --python-executable "$python" --cache-dir "$work/mypy" src examples hatch_build.py

cd "$root"
formatting --check
cd "$work/node"
mkdir tests
cp "$root"/tests/clients/*.mjs tests
# This runs build.mjs.
npm pack --silent --pack-destination "$out"
eslint --max-warnings 0 .
