#!/usr/bin/env bash
# Runs run.sh on the oldest and the newest Python and Node.js that docs/clients.md names, with the clients installed from their
# source directories. Arguments go to pytest.
set -euo pipefail

here=$(dirname "$0")
if ! command -v micromamba >/dev/null; then
    echo "micromamba is missing, and is needed to install Python and Node.js: install it from https://mamba.readthedocs.io, then run this again" >&2
    exit 1
fi
for versions in 3.11.0/20.5 3.15/26; do
    python=${versions%/*} node=${versions#*/}
    prefix=$(realpath -m "${CARGO_TARGET_DIR:-$here/../../target}")/clients/python-$python-node-$node
    if [ ! -x "$prefix/bin/node" ]; then
        micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "python=$python" "nodejs=$node"
    fi
    echo "$("$prefix/bin/python3" --version), Node.js $("$prefix/bin/node" --version)"
    PATH=$prefix/bin:$PATH FROM_SOURCE=1 "$here/run.sh" "$@"
done
