#!/usr/bin/env bash
# Builds the binary with profile-guided optimisation (PGO), and prints its path. A first build counts what a cluster does under the
# bench's load, a second one is optimised by these counts. It needs dnc-bench (`make tools`) and two cores.
#
#   LLVM_PROFDATA  llvm-profdata of rustc's LLVM, unless `rustup component add llvm-tools` has brought it
set -euo pipefail
cd "$(dirname "$0")/.."

target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
host="$(rustc --print host-tuple)"
profdata="${LLVM_PROFDATA:-$(rustc --print sysroot)/lib/rustlib/$host/bin/llvm-profdata}"
llvm="$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')"
if [[ "$("$profdata" --version 2>/dev/null)" != *"LLVM version $llvm."* ]]; then
    echo "this needs llvm-profdata of LLVM $llvm: run \`rustup component add llvm-tools\`, or name it in LLVM_PROFDATA" >&2
    exit 1
fi
eval "$(tools/rocksdb.sh --env)"
out="$target/pgo"
built="$target/$host/dist/dnc"

# build FLAG: the two builds must differ in nothing else, for cargo's settings go into the names that the counts are kept by.
# With a target named, build scripts do not get the flag. Nor must C, whose compiler has another LLVM.
build() {
    RUSTFLAGS="${RUSTFLAGS:-} $1" CFLAGS="${CFLAGS:-} -fno-profile-generate -fno-profile-use" \
        cargo build --profile dist --target "$host" --package dnc-cli --bin dnc --locked
}

train() {
    DNC_TESTS_BINARY="$built" "$target/release/dnc-bench" "$@" >&2
}

build "-Cprofile-generate=$out/counts"
rm -rf "$out"
# What never ran is made small rather than fast. So: every way to check, with TLS, replicas and the audit log; a list that is dense,
# as the national one is, since that is looked up in another way; opt-outs and exemptions.
train --alone --secured --variants --audited --numbers 2000000 --rounds 2 --seconds 1
train national --numbers 40000000
train opt-outs --kind opt-outs --sizes 100000
train opt-outs --kind exemptions --sizes 100000
"$profdata" merge --output "$out/dnc.profdata" "$out"/counts/*.profraw
build "-Cprofile-use=$out/dnc.profdata"
cp "$built" "$out/dnc"
echo "$out/dnc"
