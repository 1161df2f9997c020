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
openapi=$root/docs/reference/openapi.json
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
    prettier --config tests/console/prettier.json --log-level warn "$1" clients/node tests/clients/*.mjs '!clients/node/package-lock.json'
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
for language in python node; do
    cp -r "clients/$language" "$work"
    cp LICENSE "$work/$language"
    cp docs/clients.md "$work/$language/README.md"
done

"$lint" -m ruff check --no-cache --quiet clients/python tests/clients
cd "$work/python"
# The warnings are about dnc's own string formats, which become str.
"$python" -W ignore::UserWarning -m datamodel_code_generator --input "$openapi" --input-file-type openapi --output src/dnc_client/models.py \
    --openapi-scopes schemas paths parameters --use-operation-id-as-name --output-model-type typing.TypedDict --no-use-closed-typed-dict \
    --target-python-version 3.11 --use-schema-description --use-field-description --disable-timestamp --formatters builtin
"$lint" -m mypy --config-file= --strict --python-executable "$python" --cache-dir "$work/mypy" src
"$python" -m hatchling build --target wheel --directory "$out"

cd "$root"
formatting --check
cd "$work/node"
mkdir tests
cp "$root"/tests/clients/*.mjs tests
openapi-typescript "$openapi" --default-non-nullable false --output src/openapi.ts
tsc
eslint --max-warnings 0 .
npm pack --silent --pack-destination "$out"
