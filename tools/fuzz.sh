#!/usr/bin/env bash
# Runs each fuzz target, or those named after it, for the given number of seconds. See tests/fuzz/README.md.
set -euo pipefail
cd "$(dirname "$0")/.."
seconds=${1:-60}
build="${CARGO_TARGET_DIR:-$HOME/.cache/dnc/target}/fuzz"

export PATH="$build/tools/bin:$PATH"
command -v cargo-fuzz >/dev/null || CARGO_TARGET_DIR="$build" cargo install cargo-fuzz --version '^0.13' --locked --root "$build/tools"

# cargo-fuzz uses unstable compiler flags.
export RUSTC_BOOTSTRAP=1
targets="${*:2}"
for target in ${targets:-$(cargo fuzz list --fuzz-dir tests/fuzz)}; do
    mkdir -p "$build/corpus/$target"
    cargo fuzz run --fuzz-dir tests/fuzz --target-dir "$build" -s none --codegen-units 16 "$target" "$build/corpus/$target" docs/samples \
        -- -max_total_time="$seconds" -rss_limit_mb=1024 -max_len=2048 -len_control=0 -verbosity=0 -print_final_stats=1
done
