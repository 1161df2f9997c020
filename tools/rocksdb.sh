#!/usr/bin/env bash
# Builds RocksDB's library once for each target folder, in a tenth of the time that its crate takes: the crate compiles 343 files,
# most of which read the same headers. Here twelve files include them all, which RocksDB's own tests do too (its `unity_test`).
#
#   tools/rocksdb.sh          builds the library, if it is not there
#   tools/rocksdb.sh --where  names its folder, and builds nothing
#   tools/rocksdb.sh --env    builds it, and prints what cargo must know: eval "$(tools/rocksdb.sh --env)"
#
# With ZIG (a zig binary) and ZIG_TARGET, it builds a separate library for that target, with Zig's C++ library.
#
# Where it is not sure of the right flags it prints and builds nothing: then the crate does it by itself.
set -euo pipefail
cd "$(dirname "$0")/.."

case "$(uname -sm)" in
    "Linux x86_64" | "Linux aarch64") ;;
    *) exit 0 ;;
esac
# Another processor than rustc's default.
case "${CARGO_BUILD_TARGET:+target-cpu}${RUSTFLAGS:-}${CARGO_ENCODED_RUSTFLAGS:-}" in
    *target-cpu* | *target-feature*) exit 0 ;;
esac

# What the crate's build.rs defines for these targets and the feature `lz4`; to be compared when it is raised. -O2 is RocksDB's choice.
flags=(
    -std=c++20 -O2 -fPIC -ffunction-sections -fdata-sections -w -include cstdint
    -DNDEBUG=1 -DLZ4=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION
    -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT
    -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT
)
compiler=("${CXX:-clang++}")
if [ -n "${ZIG_TARGET:-}" ]; then
    compiler=("$ZIG" c++)
    flags+=(-target "$ZIG_TARGET" -g0 "-DBUILT_WITH_ZIG=$("$ZIG" version)")
fi
version="$(sed -n '/^name = "librocksdb-sys"$/{n;s/^version = "\(.*\)"$/\1/p}' Cargo.lock)"
target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
folder="$target/rocksdb-${version#*+}-$(cat - tools/rocksdb_crc32c.cc <<<"$version ${flags[*]}" | sha256sum | cut -c1-8)"

# The folder of a crate's sources, which cargo downloads if need be.
sources() {
    cargo metadata --format-version 1 --filter-platform "$(uname -m)-unknown-linux-gnu" |
        grep -o "\"manifest_path\":\"[^\"]*/$1/Cargo.toml\"" | cut -d'"' -f4 | xargs -r dirname
}

build() {
    local crate lz4 part
    crate="$(sources "librocksdb-sys-$version")"
    lz4="$(sources 'lz4-sys-[^/"]*')"
    part="$folder.part"
    rm -rf "$part"
    mkdir "$part"
    # The crate brings a build_version.cc of its own, which nothing else can be compiled with.
    sed -n '/build_version/d; /crc32c\.cc/d; s/..*/#include "&"/p' "$crate/rocksdb_lib_sources.txt" >"$part/all"
    split --number=l/12 --additional-suffix=.cc "$part/all" "$part/part-"
    cp "$crate/build_version.cc" tools/rocksdb_crc32c.cc "$part/"
    (cd "$part" && printf '%s\n' *.cc) | xargs -P "$(nproc)" -I{} \
        "${compiler[@]}" "${flags[@]}" -I"$crate/rocksdb/include" -I"$crate/rocksdb" -I"$crate" -I"$lz4/liblz4/lib" -c "$part/{}" -o "$part/{}.o"
    ar crs "$part/librocksdb.a" "$part"/*.o
    rm "$part"/*.cc "$part"/*.o "$part/all"
    # Whole or not there.
    mv "$part" "$folder"
}

if [ "${1:-}" = --where ]; then
    echo "$folder"
    exit 0
fi
if [ ! -d "$folder" ]; then
    mkdir -p "$target"
    # Whoever comes second waits for the library.
    exec 9>"$target/rocksdb.lock"
    flock 9
    if [ ! -d "$folder" ]; then
        echo "building RocksDB, once: some minutes" >&2
        build
    fi
fi
if [ "${1:-}" = --env ]; then
    printf 'export ROCKSDB_LIB_DIR=%q ROCKSDB_STATIC=1\n' "$folder"
fi
