#!/usr/bin/env bash
# Installs missing dependencies, and names them first. Does nothing if all are present. It starts and enables no service.
# Several setups can run at the same time, and each waits up to APT_WAIT_SECONDS (default: 600) if apt is locked.
#
#   tools/setup.sh [GROUP...]    what a build needs, and the following for each group
#
#   --python        venv, for the tests that are written in Python
#   --tests         an SFTP server, unpacked into the target directory unless the machine has one
#   --rules         Prometheus, for the tests of rules and dashboards
#   --bench         wrk, SIPp and the servers to compare with: Redis, PostgreSQL, nginx, Kamailio, and Valkey (in the target directory)
#   --chaos         ip and nft, for the chaos suite
#   --java          a Java runtime, for OpenAPI Generator
#   --count         valgrind, to count instructions
#   --trace         strace, to count the files that a history opens
#   --flame         perf and inferno (from crates.io), for flame graphs
#   --deb           the dpkg tools and cargo-deb (from crates.io, into the target directory), to build the Debian package
#   --release       buildah, the binutils of both architectures, and cargo-sbom (from crates.io, into the target directory)
#   --test-release  mmdebstrap, ip and QEMU, to test the files of a release
#   --test-deb      mmdebstrap, systemd-nspawn and curl, to test the package
#   --console       Chromium, for the console tests. Install Node.js 20 yourself: Debian 12's is too old
#   --manual        curl and jq, for the commands of the manual
#   --server        Pebble, nginx and Caddy, for the tests of `dnc server`
#   --integrations  Kamailio, SIPp, nginx, curl, phpredis and Perl's libcurl binding. These tests also need Node.js 20
set -euo pipefail
# shellcheck source=tools/apt.sh
source "$(dirname "$0")/apt.sh"

target="$(realpath -m "${CARGO_TARGET_DIR:-$(dirname "$0")/../target}")"
# An ordinary user's PATH lacks the directories of servers.
PATH="$PATH:/usr/sbin:/sbin"

has() { command -v "$1" >/dev/null; }

# Whether a file of one of these names exists.
any_file() {
    local pattern
    for pattern in "$@"; do
        if compgen -G "$pattern" >/dev/null; then return 0; fi
    done
    return 1
}

# Prints the Debian packages that a group needs and this machine lacks.
missing_packages() {
    local module
    case "$1" in
        --build)
            # It builds RocksDB in about half of g++'s time.
            has clang || echo clang
            # RocksDB's bindings are generated with libclang. (libclang-cpp is another library.)
            [ -n "${LIBCLANG_PATH:-}" ] || any_file /usr/lib{,64}/{,*/,llvm-*/lib/}libclang{,-[0-9]*}.so* || echo libclang-dev
            # The C++ standard library's headers, and a linker that rustc calls `cc`.
            { any_file /usr/include/c++/* && has cc; } || echo g++
            ;;
        --python) python3 -c 'import venv, ensurepip' 2>/dev/null || echo python3-venv ;;
        --tests) ;;
        --rules) { has prometheus && has promtool; } || echo prometheus ;;
        --bench)
            has redis-server || echo redis-server
            any_file /usr/lib/postgresql/*/bin/initdb || echo postgresql
            has wrk || echo wrk
            has nginx || echo nginx
            has kamailio || echo kamailio
            has sipp || echo sip-tester
            ;;
        --integrations)
            has nginx || echo nginx
            has kamailio || echo kamailio
            has sipp || echo sip-tester
            for module in http_client:utils ndb_redis:redis tls:tls; do
                any_file /usr/lib{,64}/{,*/}kamailio/modules/"${module%:*}".so || echo "kamailio-${module#*:}-modules"
            done
            php --ri redis >/dev/null 2>&1 || printf '%s\n' php-cli php-redis
            perl -MWWW::Curl::Easy -e 1 2>/dev/null || echo libwww-curl-perl
            has curl || echo curl
            ;;
        --server)
            has pebble || echo pebble
            has nginx || echo nginx
            has caddy || echo caddy
            has openssl || echo openssl
            ;;
        --manual)
            has curl || echo curl
            has jq || echo jq
            ;;
        --java) has java || echo default-jre-headless ;;
        --count) has valgrind || echo valgrind ;;
        --trace) has strace || echo strace ;;
        --flame) has perf || echo linux-perf ;;
        --chaos)
            has ip || echo iproute2
            has nft || echo nftables
            ;;
        --deb)
            has dpkg-shlibdeps || echo dpkg-dev
            has strip || echo binutils
            has xz || echo xz-utils
            ;;
        --release)
            has buildah || echo buildah
            has aarch64-linux-gnu-strip || echo binutils-aarch64-linux-gnu
            has x86_64-linux-gnu-strip || echo binutils-x86-64-linux-gnu
            ;;
        --test-release)
            has mmdebstrap || echo mmdebstrap
            has ip || echo iproute2
            has qemu-aarch64 || echo qemu-user
            any_file /usr/aarch64-linux-gnu/lib/libc.so.6 || echo libc6-arm64-cross
            ;;
        --test-deb)
            has mmdebstrap || echo mmdebstrap
            has systemd-nspawn || echo systemd-container
            has curl || echo curl
            ;;
        --console) has chromium || echo chromium ;;
        *) apt_fail "unknown group $1: the groups are listed at the top of tools/setup.sh" ;;
    esac
}

# Puts OpenSSH's programs and the libraries that this machine lacks in one directory, where the SFTP tests look for them.
unpack_sshd() {
    local directory="$target/openssh"
    if [ -x /usr/sbin/sshd ] || [ -d "$directory" ]; then return; fi
    echo "unpacking, without installing it: openssh-server, into $directory"
    rm -rf "$directory.part"
    apt_unpack "$directory.part/root" openssh-server openssh-client
    mkdir -m 755 "$directory.part/flat"
    # Since OpenSSH 9.8, sshd has helper programs such as sshd-session.
    find "$directory.part/root" ! -type d \( -name 'lib*.so.*' -o -executable \( -name 'sshd*' -o -name ssh-keygen \) \) \
        -exec cp --no-dereference --preserve=mode --target-directory="$directory.part/flat" {} +
    mv "$directory.part/flat" "$directory"
    rm -rf "$directory.part"
}

# Debian 12 has no Valkey 9.
install_valkey() {
    if [ -x "$target/valkey/bin/valkey-server" ]; then return; fi
    has micromamba ||
        apt_fail "micromamba is missing, and is needed to install Valkey 9: install it from https://mamba.readthedocs.io, then run this again"
    echo "installing: Valkey 9, into $target/valkey"
    micromamba create --quiet --yes --prefix "$target/valkey" --override-channels --channel conda-forge 'valkey-server=9'
}

install_inferno() {
    if has inferno-flamegraph; then return; fi
    echo "installing: inferno, with cargo install"
    cargo install --quiet --locked inferno
}

# install_cargo_tool NAME VERSION: these tools do little work, so they are built without optimization or optional features.
install_cargo_tool() {
    local root="$target/$1"
    if grep -qs "^\"$1 $2 " "$root/.crates.toml"; then return; fi
    echo "installing: $1 $2, into $root"
    cargo install --quiet --locked --force --debug --config profile.dev.debug=false --config profile.dev.incremental=false \
        --no-default-features --root "$root" --version "$2" "$1"
}

has cargo || apt_fail "cargo is missing: install Rust from https://rustup.rs, then run this again"
mkdir -p "$target/setup-locks"
for group in --build "$@"; do
    # A second setup of the same group waits here, so that it does not take a half-installed package for a complete one.
    exec 8>"$target/setup-locks/${group#--}"
    flock --wait 1800 8 || apt_fail "another setup of $group has run for 30 minutes. Let it finish or stop it, then run this again"
    packages="$(missing_packages "$group")"
    # shellcheck disable=SC2086
    if [ -n "$packages" ]; then apt_install $packages; fi
    case "$group" in
        --tests) unpack_sshd ;;
        --bench) install_valkey ;;
        --flame) install_inferno ;;
        --deb) install_cargo_tool cargo-deb 3.8.0 ;;
        --release) install_cargo_tool cargo-sbom 0.10.0 ;;
    esac
done
