#!/usr/bin/env bash
# Lints and tests the console (docs/contributing/console.md).
#
#   run.sh lint           types, eslint, formatting
#   run.sh format         fixes the formatting
#   run.sh test [FILE]    browser tests against the binary in $DNC, or `dnc` on the PATH
#   run.sh screenshots    regenerates docs/console/*.png, compressed if pngquant is installed
#   run.sh types          regenerates types/api.d.ts from the binary's OpenAPI document
#
# CONSOLE_FROM_SOURCE=1 serves router/console/assets/ from disk instead of from the binary. CHROMIUM is the path of the browser.
set -euo pipefail

if [[ ${DNC:-} == */* ]]; then DNC=$(realpath "$DNC"); fi
cd "$(dirname "$0")/../.."
here=tests/console

if [ "$(node -p 'parseInt(process.versions.node) >= 20' 2>/dev/null)" != true ]; then
    echo "these tests need Node.js 20 or later, with npm" >&2
    exit 1
fi
if ! cmp -s $here/package-lock.json $here/node_modules/installed-lock.json; then
    (cd $here && npm ci --ignore-scripts --no-audit --no-fund && cp package-lock.json node_modules/installed-lock.json)
fi
PATH=$PWD/$here/node_modules/.bin:$PATH

formatting() {
    prettier --config $here/prettier.json --log-level warn "$1" router/console/assets $here \
        '!router/console/assets/vendor' "!$here/types/api.d.ts" "!$here/package-lock.json"
}

case ${1:-} in
    lint)
        tsc --project $here
        eslint --config $here/eslint.config.js --max-warnings 0 router/console/assets $here
        formatting --check
        ;;
    format) formatting --write ;;
    test)
        shift
        if (($# == 0)); then set -- "$here"/*.test.js; fi
        node --test --test-concurrency=1 --test-reporter=spec "$@"
        ;;
    screenshots)
        node --test --test-reporter=spec $here/screenshots.js
        if command -v pngquant >/dev/null; then pngquant --force --nofs --ext .png 64 docs/console/*.png; fi
        ;;
    types) node $here/support/write-api-types.js ;;
    *)
        echo "usage: $0 lint|format|test|screenshots|types" >&2
        exit 2
        ;;
esac
