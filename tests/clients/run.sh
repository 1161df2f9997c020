#!/usr/bin/env bash
# Installs the packages from `make clients` into empty environments, and tests them against mocks and the binary in $DNC.
# Arguments go to pytest: `run.sh -k mock` needs no binary.
# FROM_SOURCE=1 installs the source directories instead, and leaves out the tests of the server's webhooks.
set -euo pipefail

if [[ ${DNC:-} == */* ]]; then DNC=$(realpath "$DNC"); fi
cd "$(dirname "$0")/../.."
packages=$(realpath -m "${CARGO_TARGET_DIR:-target}")/clients
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

if [ -n "${FROM_SOURCE:-}" ]; then
    # A copy without build products, as in a new clone.
    mkdir "$work/clone"
    tar --create --exclude node_modules --exclude dist --exclude openapi.ts --exclude models.py \
        clients/python clients/node docs/clients.md docs/reference/openapi.json LICENSE | tar --extract --directory "$work/clone"
    python_package=$work/clone/clients/python node_package=$work/clone/clients/node
    requirements=() npm_options=(--install-links)
    set -- --ignore tests/clients/test_webhooks.py "$@"
else
    python_package=$(echo "$packages"/*.whl) node_package=$(echo "$packages"/*.tgz)
    requirements=(--requirement tests/clients/requirements.txt) npm_options=(--ignore-scripts)
fi

# The wheel selects its dependencies; the constraints only pin their versions.
grep -oE '^[A-Za-z0-9_.-]+==[^ ]+' tools/clients.txt >"$work/constraints.txt"
python3 -m venv "$work/python"
python=$work/python/bin/python
install() { "$python" -m pip install --quiet --disable-pip-version-check --constraint "$work/constraints.txt" "$@"; }
install "$python_package"
"$python" -c 'import dnc_client'
install pytest cloudevents "${requirements[@]}"

mkdir "$work/node"
cp tests/clients/driver.mjs "$work/node"
(cd "$work/node" && echo '{}' >package.json && npm install --loglevel error --no-audit --no-fund "${npm_options[@]}" "$node_package")
# The installed packages must not depend on their sources.
rm -rf "$work/clone"

export NODE_DRIVER=$work/node/driver.mjs PYTHONPATH=$PWD/clients/python/examples PYTHONDONTWRITEBYTECODE=1
"$python" -m pytest -q -p no:cacheprovider tests/clients "$@"
