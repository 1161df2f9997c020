#!/usr/bin/env bash
# Builds the portable binary for one architecture, and prints its path.
#
#   binary.sh [x86_64|aarch64]    default: this machine's
#
# Zig compiles the C and C++ code and links the binary. It links its C++ library statically and uses the symbols of an old
# glibc, so the binary does not depend on the libraries of the machine that builds it.
set -euo pipefail
cd "$(dirname "$0")/../.."

# RHEL 8 has this version. cli/Cargo.toml names it too.
glibc=2.28
arch="${1:-$(uname -m)}"
triple="$arch-unknown-linux-gnu"
target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"

tools/setup.sh >&2
if [ ! -d "$(rustc --print target-libdir --target "$triple")" ]; then rustup target add "$triple" >&2; fi
python="$(tools/python.sh deploy/release/zig.txt)"
zig="$("$python" -c 'import ziglang; print(ziglang.__path__[0])')/zig"
export ZIG_GLOBAL_CACHE_DIR="$target/zig-cache" ZIG_LOCAL_CACHE_DIR="$target/zig-cache"

# The Makefile exports the library of the system's compiler.
unset ROCKSDB_LIB_DIR ROCKSDB_STATIC
rocksdb="$(ZIG="$zig" ZIG_TARGET="$arch-linux-gnu.$glibc" tools/rocksdb.sh --env)"
eval "$rocksdb"
CARGO_ZIGBUILD_ZIG_PATH="$zig" CARGO_ZIGBUILD_CACHE_DIR="$target/zig-cache/wrappers" \
    "${python%/*}/cargo-zigbuild" zigbuild --profile dist --package dnc-cli --bin dnc --locked --target "$triple.$glibc" >&2
echo "$target/$triple/dist/dnc"
