#!/usr/bin/env bash
# Builds the Debian package from a locally built binary, and prints its path. cli/Cargo.toml lists the package's contents.
# This script prepares the generated files.
#
#   DNC       the binary (default: the output of `make dist`)
#   ARCH      x86_64 or aarch64 (default: this machine's)
#   PACKAGED  the portable binary for ARCH, if DNC is for another architecture
#   OUT       the output directory (default: debian in the target directory)
#   FAST=1    gzip instead of xz: a larger package in a fraction of the time
set -euo pipefail
umask 022
DNC="${DNC:+$(realpath "$DNC")}"
OUT="${OUT:+$(realpath -m "$OUT")}"
cd "$(dirname "$0")/../.."

target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
DNC="${DNC:-$target/dist/dnc}"
OUT="${OUT:-$target/debian}"
ARCH="${ARCH:-$(uname -m)}"
tools/setup.sh --deb >&2

version="$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"$/\1/p' Cargo.toml)"
if [ "$("$DNC" --version | awk 'NR == 1 { print $2 }')" != "$version" ]; then
    echo "$DNC does not match the source version, $version: rebuild it with \`make dist\`" >&2
    exit 1
fi
# The same binary and commit give the same package.
SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || date +%s)}"
export SOURCE_DATE_EPOCH

# cargo-deb reads what is named target/release/... from the target folder that it is given.
work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
stage="$work/release"
cross=()
if [ "$ARCH" != "$(uname -m)" ]; then
    stage="$work/$ARCH-unknown-linux-gnu/release"
    cross=(--target "$ARCH-unknown-linux-gnu" --variant cross)
fi
mkdir -p "$stage"/{completions,doc,etc,man,units} "$OUT"

"$ARCH-linux-gnu-strip" --strip-unneeded --remove-section=.comment --remove-section=.note -o "$stage/dnc" "${PACKAGED:-$DNC}"
for shell in bash zsh fish; do "$DNC" completions "$shell" >"$stage/completions/$shell"; done
"$DNC" man --to "$stage/man" >/dev/null
gzip -9n "$stage"/man/*.1

for unit in deploy/debian/units/*.service; do
    sed -e '/^@SANDBOX@$/{r deploy/debian/units/sandbox' -e 'd}' "$unit" >"$stage/units/${unit##*/}"
done

# settings ROLE PATTERN LINE...: the documented settings of a role, with each line that matches a pattern replaced.
settings() {
    local file="$stage/etc/$1.toml"
    sed 's|(docs/|(/usr/share/doc/dnc/docs/|' "deploy/$1.toml" >"$file"
    shift
    while [ $# -gt 0 ]; do
        if [ "$(grep -c "$1" "$file")" != 1 ]; then
            echo "deploy/${file##*/} must have exactly one line that matches $1" >&2
            exit 1
        fi
        sed -i "s|$1.*|$2|" "$file"
        shift 2
    done
}
# The examples of ids and hosts become comments: a role that nobody has set up calls nobody, and three voters are not all voter 1.
settings meta '^# data_dir = ' 'data_dir = "/var/lib/dnc/meta"' '^id = ' '# For example: &' '^voters = ' '# For example: &'
settings node '^# data_dir = ' 'data_dir = "/var/lib/dnc/node"' '^meta = ' '# For example: &'
settings router '^# spool_dir = ' 'spool_dir = "/var/lib/dnc/router"' '^meta = ' '# For example: &'

cp -r README.md docs "$stage/doc/"
gzip -9n <CHANGELOG.md >"$stage/doc/changelog.gz"
gzip -9n >"$stage/doc/changelog.Debian.gz" <<END
dnc ($version-1) unstable; urgency=medium

  * Release $version. See changelog.gz for the changes.

 -- $(sed -n 's/^maintainer = "\(.*\)"$/\1/p' cli/Cargo.toml)  $(date -u -R -d "@$SOURCE_DATE_EPOCH")
END

# Most licences of what is linked ask that their text goes with the binary. Each text is given once.
third_party() {
    local crates name release licence file sum
    local -A first
    crates="$(cargo tree --quiet --locked --package dnc-cli --edges normal,no-proc-macro --prefix none --format '{p} {l}' |
        sed -e '/ (\//d' -e 's/ (\*)$//' | LC_ALL=C sort -u)"
    while read -r name release licence; do
        printf '\n======== %s %s: %s\n' "$name" "$release" "$licence"
        while read -r sum file; do
            if [ -n "${first[$sum]:-}" ]; then
                printf '\n---- %s: same as %s\n' "${file##*/"$name-${release#v}"/}" "${first[$sum]}"
            else
                first[$sum]="${file##*/registry/src/}"
                first[$sum]="${first[$sum]#*/}"
                printf '\n---- %s\n\n%s\n' "${first[$sum]#*/}" "$(<"$file")"
            fi
        done < <(find "${CARGO_HOME:-$HOME/.cargo}"/registry/src/*/"$name-${release#v}" -maxdepth 4 -type f \
            \( -iname 'licen[sc]e*' -o -iname 'copying*' -o -iname 'notice*' \) ! -name '*.rs' -exec sha256sum {} + | LC_ALL=C sort -k2)
    done <<<"$crates"
    # The console's libraries are in the binary too.
    for file in router/console/assets/vendor/licen[sc]e* router/transport/src/rest/docs_page/vendor/licen[sc]e*; do
        if [ -f "$file" ]; then printf '\n======== web console libraries\n\n%s\n' "$(<"$file")"; fi
    done
}
third_party | gzip -9n >"$stage/doc/third-party.txt.gz"

# The system's compressors, for cargo-deb is built without optimisation.
compression=(--compress-system)
if [ -n "${FAST:-}" ]; then compression+=(--fast --compress-type gz); fi
CARGO_TARGET_DIR="$work" XZ_DEFAULTS=-T0 \
    "$target/cargo-deb/bin/cargo-deb" --package dnc-cli --no-build --no-strip --locked "${cross[@]}" "${compression[@]}" --output "$OUT/"
