#!/usr/bin/env bash
# Fails if the manual, the help, the API reference, the example settings or the Rust source use a term that has a standard
# replacement. Text in backticks is skipped, because it quotes names and messages.
set -euo pipefail
cd "$(dirname "$0")/.."

terms='anew|doors?|by turns|unless (told|said)|for good|mend(s|ed)?|dear(er|est)|99 of 100|folders?|in the clear'
files=(README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md chaos/README.md deploy/*.toml helm/dnc/values.yaml
    helm/dnc/templates/NOTES.txt helm/dnc/observability/rules/alerts.yml docs/*.md tests/fuzz/README.md docs/*/*.md docs/*/*/*.md
    docs/reference/openapi.json proto/proto/dnc/v1/*.proto)

mapfile -t sources < <(find . \( -name target -o -name node_modules -o -path ./tests/released \) -prune \
    -o \( -name '*.rs' -o -name '*.proto' -o -name Cargo.toml \) -print)
# In source code, a term can be part of a snake_case or CamelCase name.
source_terms="${terms// /[ _]}|askers?|whoever|somebody|told|judge?ments?"
start='(?<![A-Za-z0-9])|(?<=[a-z])(?=[A-Z])'
end='(?![A-Za-z])|(?<=[a-z])(?=[A-Z])'
# Released log fields, audit details, metric labels, JSON fields and paths keep their names.
released='folder = %|rename = "\w+"|"door[="]|"not_told"|image/folder/'

# reject PATTERN FILE...
reject() {
    local status=0
    grep -HnP "\`[^\`]*\`(*SKIP)(*FAIL)|$1" "${@:2}" || status=$?
    case $status in
    0) echo "Reword the lines above: rebuild, endpoint, interleaved, by default, permanently, fix, slowest, p99, directory, plaintext, client, evaluation." >&2; exit 1 ;;
    1) ;;
    *) exit "$status" ;;
    esac
}

reject "\\b(?i:$terms)\\b" "${files[@]}"
reject "($released)(*SKIP)(*FAIL)|($start)(?i:$source_terms)($end)" "${sources[@]}"
