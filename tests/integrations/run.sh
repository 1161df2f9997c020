#!/usr/bin/env bash
# Runs the configurations of docs/integrations against the binary in $DNC. Arguments go to pytest: `run.sh -k kamailio`.
# ASTERISK_SUITES names the Debian suites that Asterisk comes from (default: "bullseye sid").
set -euo pipefail

DNC=$(realpath "${DNC:?set DNC to the dnc binary}")
cd "$(dirname "$0")/../.."
here=tests/integrations

if [ "$(node -p 'parseInt(process.versions.node) >= 20' 2>/dev/null)" != true ]; then
    echo "these tests need Node.js 20 or later, with npm" >&2
    exit 1
fi
packages=$(realpath -m "${CARGO_TARGET_DIR:-target}")/integrations
if ! cmp -s $here/package-lock.json "$packages/installed-lock.json"; then
    mkdir -p "$packages"
    cp $here/package.json $here/package-lock.json "$packages"
    (cd "$packages" && npm ci --ignore-scripts --no-audit --no-fund && cp package-lock.json installed-lock.json)
fi

# The directories of the Asterisk versions to test, separated by colons.
ASTERISKS=
for suite in ${ASTERISK_SUITES:-bullseye sid}; do ASTERISKS+=${ASTERISKS:+:}$($here/asterisk.sh "$suite"); done

export ASTERISKS DNC NODE_MODULES=$packages/node_modules PATH=$PATH:/usr/sbin PYTHONDONTWRITEBYTECODE=1
exec "$(tools/python.sh $here/requirements.txt)" -m pytest -q -p no:cacheprovider $here "$@"
