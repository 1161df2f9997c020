#!/usr/bin/env bash
# Builds all files of a release, and prints their directory. docs/reference/packages.md lists them.
#
#   OUT            the output directory, whose release files are replaced (default: artifacts in the target directory)
#   ARCHITECTURES  default: "x86_64 aarch64". It must include this machine's, whose binary generates the man pages
#   RELEASE_URL    where the files will be published. Without it, the install script needs them in its own directory
#   BASE           the base of the images (default: as in the Dockerfile)
#   FAST=1         compresses the Debian packages with gzip
set -euo pipefail
umask 022
OUT="${OUT:+$(realpath -m "$OUT")}"
cd "$(dirname "$0")/../.."

target="$(realpath -m "${CARGO_TARGET_DIR:-target}")"
OUT="${OUT:-$target/artifacts}"
version="$(sed -n '/^\[workspace.package\]/,/^$/s/^version = "\(.*\)"$/\1/p' Cargo.toml)"
SOURCE_DATE_EPOCH="${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct)}"
export SOURCE_DATE_EPOCH

work="$(mktemp -d)"
trap 'rm -rf "$work"' EXIT
files="$work/files"
mkdir "$files"

# pack FILE DIRECTORY NAME: the same contents give the same archive.
pack() {
    tar --create --dereference --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" --directory "$2" "$3" |
        gzip -9n >"$1"
}

# build_archive ARCH ROOT: ROOT has the files of the Debian package.
build_archive() {
    local name="dnc-$version-linux-$1"
    mkdir -p "$work/$name/share"
    cp -r "$2/usr/bin" "$work/$name/"
    cp -r "$2"/usr/share/{bash-completion,doc,fish,man,zsh} "$work/$name/share/"
    cp LICENSE "$work/$name/"
    pack "$files/$name.tar.gz" "$work" "$name"
}

# build_image ARCH ROOT PLATFORM: buildah needs no daemon, and the Dockerfile runs no command, so any machine can build any platform.
build_image() {
    local buildah=(buildah --root "$work/images" --runroot "$work/images-run" --storage-driver vfs)
    "${buildah[@]}" build --quiet --isolation chroot --format docker --platform "$3" --timestamp "$SOURCE_DATE_EPOCH" \
        ${BASE:+--build-arg BASE="$BASE"} --file "$2/usr/share/dnc/image/Dockerfile" --tag "dnc-$1" "$2" >/dev/null
    "${buildah[@]}" push --quiet "dnc-$1" "docker-archive:$files/dnc-$version-image-$1.tar:docker.io/library/dnc:$version"
    gzip -n "$files/dnc-$version-image-$1.tar"
}

if ! grep -qxF "version: $version" helm/dnc/Chart.yaml || ! grep -qxF "appVersion: \"$version\"" helm/dnc/Chart.yaml; then
    echo "set version and appVersion in helm/dnc/Chart.yaml to $version, as in Cargo.toml" >&2
    exit 1
fi
tools/setup.sh --deb --release >&2
tools/clients.sh >&2
cp "$target"/clients/*.{whl,tgz} "$files/"
pack "$files/dnc-$version.tgz" helm dnc
"$target/cargo-sbom/bin/cargo-sbom" --cargo-package dnc-cli --output-format cyclone_dx_json_1_6 |
    python3 deploy/release/sbom.py >"$files/dnc-$version.cdx.json"

native="$(deploy/release/binary.sh)"
for arch in ${ARCHITECTURES:-x86_64 aarch64}; do
    binary="$(deploy/release/binary.sh "$arch")"
    package="$(DNC="$native" PACKAGED="$binary" ARCH="$arch" OUT="$files" deploy/debian/build.sh)"
    dpkg-deb --extract "$package" "$work/$arch"
    build_archive "$arch" "$work/$arch"
    build_image "$arch" "$work/$arch" "linux/$(dpkg-deb --field "$package" Architecture)"
done

sed -e "s|@VERSION@|$version|" -e "s|@RELEASE_URL@|${RELEASE_URL:-}|" deploy/release/install.sh >"$files/install.sh"
chmod +x "$files/install.sh"
(cd "$files" && sha256sum -- * >"$work/SHA256SUMS")
mv "$work/SHA256SUMS" "$files/"

mkdir -p "$OUT"
if [ -f "$OUT/SHA256SUMS" ]; then awk '{ print $2 }' "$OUT/SHA256SUMS" | (cd "$OUT" && xargs -r rm -f --); fi
mv "$files"/* "$OUT/"
echo "$OUT"
