#!/bin/sh
# Installs dnc @VERSION@ from its release archive, after verifying the archive's checksum. It starts nothing.
#
#   sh install.sh [--prefix DIRECTORY] [--from URL_OR_DIRECTORY]
#
#   --prefix  where bin/ and share/ go (default: /usr/local for root, and ~/.local for other users)
#   --from    where the archive and SHA256SUMS are (default: this script's directory if it has them, or else the release)
set -eu

version='@VERSION@'
release_url='@RELEASE_URL@'

fail() {
    echo "install.sh: $*" >&2
    exit 1
}

fetch() {
    case "$source" in
        http://* | https://*)
            if command -v curl >/dev/null; then
                curl --fail --silent --show-error --location --retry 3 --output "$work/$1" "$source/$1"
            else
                wget --quiet --output-document="$work/$1" "$source/$1"
            fi
            ;;
        *) cp "$source/$1" "$work/$1" ;;
    esac || fail "cannot get $source/$1"
}

main() {
    prefix='' source=''
    while [ $# -gt 0 ]; do
        case "$1:${2:-}" in
            --prefix:?*) prefix=$2 ;;
            --from:?*) source=${2%/} ;;
            *) fail "usage: sh install.sh [--prefix DIRECTORY] [--from URL_OR_DIRECTORY]" ;;
        esac
        shift 2
    done
    [ "$(uname -s)" = Linux ] || fail "dnc runs only on Linux. On a Mac or on Windows, use its container image"
    case "$(uname -m)" in
        x86_64) name="dnc-$version-linux-x86_64" ;;
        aarch64 | arm64) name="dnc-$version-linux-aarch64" ;;
        *) fail "there is no binary for $(uname -m), only for x86_64 and aarch64" ;;
    esac
    if [ -z "$prefix" ]; then
        if [ "$(id -u)" = 0 ]; then prefix=/usr/local; else prefix="$HOME/.local"; fi
    fi
    if [ -z "$source" ] && [ -f "$0" ] && [ -f "$(dirname "$0")/$name.tar.gz" ]; then source=$(dirname "$0"); fi
    source=${source:-$release_url}
    [ -n "$source" ] || fail "$name.tar.gz is not next to this script: pass its URL or directory with --from"

    mkdir -p "$prefix/bin" "$prefix/share" || fail "cannot write to $prefix: choose another directory with --prefix"
    # Next to its destination, the binary can run even if /tmp is mounted noexec, and a rename replaces a running one.
    work=$(mktemp -d "$prefix/bin/.dnc-install.XXXXXX") || fail "cannot write to $prefix/bin: choose another directory with --prefix"
    trap 'rm -rf "$work"' EXIT
    trap 'exit 130' INT TERM

    fetch SHA256SUMS
    fetch "$name.tar.gz"
    expected=$(awk -v file="$name.tar.gz" '$2 == file { print $1 }' "$work/SHA256SUMS")
    [ -n "$expected" ] || fail "$source/SHA256SUMS does not list $name.tar.gz; nothing was installed"
    [ "$(sha256sum <"$work/$name.tar.gz")" = "$expected  -" ] ||
        fail "$name.tar.gz does not match its checksum: download it again; nothing was installed"

    tar --extract --gzip --no-same-owner --file "$work/$name.tar.gz" --directory "$work"
    "$work/$name/bin/dnc" --version >/dev/null || fail "the binary needs glibc, which this system lacks: use the container image"
    cp -R "$work/$name/share/." "$prefix/share/"
    mv -f "$work/$name/bin/dnc" "$prefix/bin/dnc"

    echo "installed dnc $version as $prefix/bin/dnc"
    case ":$PATH:" in
        *":$prefix/bin:"*) ;;
        *) echo "add it to your PATH: export PATH=\"$(cd "$prefix/bin" && pwd):\$PATH\"" ;;
    esac
    echo "start a server: dnc server --data-dir dnc-data"
}

# A download of this script that is cut short runs nothing.
main "$@"
