#!/usr/bin/env bash
# Installs missing build dependencies. Does nothing if all are present.
#
#   tools/setup.sh          for a build
#   tools/setup.sh python   for the tests that are written in Python
#   tools/setup.sh --tests  also an SFTP server, for the tests
#   tools/setup.sh --rules  also Prometheus, for the tests of rules and dashboards
#   tools/setup.sh --bench  also wrk, SIPp and the servers to compare with: Redis, PostgreSQL, nginx, Kamailio, and Valkey (in the target directory)
#   tools/setup.sh --chaos  also ip and nft, for the chaos suite
#   tools/setup.sh --count  also valgrind, to count instructions
#   tools/setup.sh --flame  also perf and inferno (from crates.io), for flame graphs
#   tools/setup.sh --deb    also the dpkg tools and cargo-deb (from crates.io, into the target directory), to build the Debian package
#   tools/setup.sh --test-deb  also mmdebstrap, systemd-nspawn and curl, to test the package
#   tools/setup.sh --console   also Chromium, for the console tests. Install Node.js 20 yourself: Debian 12's is too old
#   tools/setup.sh --integrations  also Kamailio, SIPp, nginx, curl, phpredis and Perl's libcurl binding. These tests also need Node.js 20
set -euo pipefail

# Whether a file of one of these names exists.
any_file() {
    local pattern
    for pattern in "$@"; do
        if compgen -G "$pattern" >/dev/null; then return 0; fi
    done
    return 1
}

# Packages that are missing, by Debian's names.
missing=()
if [ "${1:-}" = python ]; then
    python3 -c 'import venv, ensurepip' 2>/dev/null || missing+=(python3-venv)
fi
# It builds RocksDB in about half of g++'s time.
command -v clang >/dev/null || missing+=(clang)
# RocksDB's bindings are generated with libclang. (libclang-cpp is another library.)
[ -n "${LIBCLANG_PATH:-}" ] || any_file /usr/lib{,64}/{,*/,llvm-*/lib/}libclang{,-[0-9]*}.so* || missing+=(libclang-dev)
# The C++ standard library's headers, and a linker that rustc calls `cc`.
{ any_file /usr/include/c++/* && command -v cc >/dev/null; } || missing+=(g++)

# Lists are fetched from a real SFTP server in tests, which start it themselves.
if [ "${1:-}" = --tests ]; then
    [ -x /usr/sbin/sshd ] || missing+=(openssh-server)
    command -v ssh-keygen >/dev/null || missing+=(openssh-client)
fi

# Rules are read by Prometheus itself.
if [ "${1:-}" = --rules ]; then
    command -v prometheus >/dev/null && command -v promtool >/dev/null || missing+=(prometheus)
fi

# They are run by the bench itself, in folders and at ports of its own, never as services of the machine.
if [ "${1:-}" = --bench ]; then
    command -v redis-server >/dev/null || missing+=(redis-server)
    any_file /usr/lib/postgresql/*/bin/initdb || missing+=(postgresql)
    command -v wrk >/dev/null || missing+=(wrk)
fi
if [ "${1:-}" = --bench ] || [ "${1:-}" = --integrations ]; then
    [ -x /usr/sbin/nginx ] || command -v nginx >/dev/null || missing+=(nginx)
    [ -x /usr/sbin/kamailio ] || command -v kamailio >/dev/null || missing+=(kamailio)
    command -v sipp >/dev/null || missing+=(sip-tester)
fi
if [ "${1:-}" = --integrations ]; then
    for module in http_client:utils ndb_redis:redis tls:tls; do
        any_file /usr/lib{,64}/{,*/}kamailio/modules/"${module%:*}".so || missing+=("kamailio-${module#*:}-modules")
    done
    php --ri redis >/dev/null 2>&1 || missing+=(php-cli php-redis)
    perl -MWWW::Curl::Easy -e 1 2>/dev/null || missing+=(libwww-curl-perl)
    command -v curl >/dev/null || missing+=(curl)
fi

# What counts the instructions of inner loops.
if [ "${1:-}" = --count ]; then
    command -v valgrind >/dev/null || missing+=(valgrind)
fi

# What draws where time goes.
if [ "${1:-}" = --flame ]; then
    command -v perf >/dev/null || missing+=(linux-perf)
fi

# Processes in network namespaces, and faults between them.
if [ "${1:-}" = --chaos ]; then
    command -v ip >/dev/null || missing+=(iproute2)
    command -v nft >/dev/null || missing+=(nftables)
fi

# What makes the Debian package.
if [ "${1:-}" = --deb ]; then
    command -v dpkg-shlibdeps >/dev/null || missing+=(dpkg-dev)
    command -v strip >/dev/null || missing+=(binutils)
    command -v xz >/dev/null || missing+=(xz-utils)
fi

# A clean Debian, and what boots it as a container.
if [ "${1:-}" = --test-deb ]; then
    command -v mmdebstrap >/dev/null || missing+=(mmdebstrap)
    command -v systemd-nspawn >/dev/null || missing+=(systemd-container)
    command -v curl >/dev/null || missing+=(curl)
fi

# The console is tested in a real browser.
if [ "${1:-}" = --console ]; then
    command -v chromium >/dev/null || missing+=(chromium)
fi

if ! command -v cargo >/dev/null; then
    echo "cargo is missing: install Rust from https://rustup.rs, then run this again" >&2
    exit 1
fi
if [ "${1:-}" = --flame ] && ! command -v inferno-flamegraph >/dev/null; then
    cargo install --quiet --locked inferno
fi

target="$(realpath -m "${CARGO_TARGET_DIR:-$(dirname "$0")/../target}")"

# Debian 12 has no Valkey 9.
if [ "${1:-}" = --bench ] && [ ! -x "$target/valkey/bin/valkey-server" ]; then
    if ! command -v micromamba >/dev/null; then
        echo "micromamba is missing, and is needed to install Valkey 9: install it from https://mamba.readthedocs.io, then run this again" >&2
        exit 1
    fi
    echo "installing: Valkey 9, into $target/valkey"
    micromamba create --quiet --yes --prefix "$target/valkey" --override-channels --channel conda-forge 'valkey-server=9'
fi

# It only copies files into an archive, so it is built without optimisation and without compressors of its own.
cargo_deb() {
    local version=3.8.0 root="$target/cargo-deb"
    if [ "$("$root/bin/cargo-deb" --version 2>/dev/null)" != "cargo-deb $version" ]; then
        echo "building cargo-deb $version (first time only)"
        cargo install --quiet --locked --force --debug --config profile.dev.debug=false --config profile.dev.incremental=false \
            --no-default-features --root "$root" --version "$version" cargo-deb
    fi
}

if [ ${#missing[@]} -eq 0 ]; then
    if [ "${1:-}" = --deb ]; then cargo_deb; fi
    exit 0
fi

sudo=()
if [ "$(id -u)" -ne 0 ]; then
    if ! command -v sudo >/dev/null; then
        echo "missing: ${missing[*]}. Install them (on Debian, as root: apt-get install ${missing[*]}), then run this again" >&2
        exit 1
    fi
    sudo=(sudo)
fi
if ! command -v apt-get >/dev/null; then
    echo "missing: ${missing[*]} (Debian package names). Install your system's equivalents, then run this again" >&2
    exit 1
fi
echo "installing: ${missing[*]}"
"${sudo[@]}" apt-get update -q
DEBIAN_FRONTEND=noninteractive "${sudo[@]}" apt-get install -q -y --no-install-recommends "${missing[@]}"
# Debian starts a server when it installs it. Benchmarks and tests start their own, so stop the ones that were just installed.
for package in "${missing[@]}"; do
    case "$package" in
        kamailio | nginx | redis-server | postgresql | prometheus)
            if [ -d /run/systemd/system ]; then
                "${sudo[@]}" systemctl disable --now "$package"
            else
                "${sudo[@]}" invoke-rc.d "$package" stop || true
            fi
            ;;
    esac
done
# Only now, for it needs a linker.
if [ "${1:-}" = --deb ]; then cargo_deb; fi
