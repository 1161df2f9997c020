#!/usr/bin/env bash
# Builds the manual with mdBook, into site/ in the target directory, and checks the site's links.
set -euo pipefail
cd "$(dirname "$0")/.."

target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
if [ ! -x "$target/mdbook/bin/mdbook" ]; then
    command -v micromamba >/dev/null || { echo "micromamba is needed to install mdBook: see https://mamba.readthedocs.io" >&2; exit 1; }
    micromamba create --quiet --yes --prefix "$target/mdbook" --override-channels --channel conda-forge mdbook=0.5.2
fi
"$target/mdbook/bin/mdbook" build --dest-dir "$target/site"
python3 tools/site_links.py "$target/site"
echo "open $target/site/index.html"
