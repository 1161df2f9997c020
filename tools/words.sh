#!/usr/bin/env bash
# Fails if the manual, the help, the API reference or the example settings use a term that has a standard replacement.
# Text in backticks is skipped, because it quotes names and messages.
set -euo pipefail
cd "$(dirname "$0")/.."

terms='anew|doors?|by turns|unless (told|said)|for good|mend(s|ed)?|dear(er|est)|99 of 100|folders?|in the clear'
files=(README.md ARCHITECTURE.md CHANGELOG.md CONTRIBUTING.md SECURITY.md chaos/README.md deploy/*.toml helm/dnc/values.yaml
    helm/dnc/templates/NOTES.txt helm/dnc/observability/rules/alerts.yml docs/*.md tests/fuzz/README.md docs/*/*.md
    docs/reference/openapi.json proto/proto/dnc/v1/*.proto)

status=0
grep -HniP "\`[^\`]*\`(*SKIP)(*FAIL)|\\b($terms)\\b" "${files[@]}" || status=$?
case $status in
0) echo "Reword the lines above: rebuild, endpoint, interleaved, by default, permanently, fix, slowest, p99, directory, plaintext." >&2; exit 1 ;;
1) exit 0 ;;
*) exit "$status" ;;
esac
