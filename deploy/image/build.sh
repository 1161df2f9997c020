#!/usr/bin/env bash
# Builds the image from a locally built binary. This takes seconds, while the Dockerfile's build stage takes many minutes.
#
#   DNC    the binary (default: the output of `make dist`)
#   IMAGE  the image name (default: dnc)
#   BASE   the base image (default: as in the Dockerfile)
set -euo pipefail
cd "$(dirname "$0")/../.."

DNC="${DNC:-${CARGO_TARGET_DIR:-target}/dist/dnc}"
context="$(mktemp -d)"
trap 'rm -rf "$context"' EXIT

# What the stages before the build stage copy, and no more: the target folder is large.
mkdir -p "$context/deploy/image"
cp -r deploy/image/folder "$context/deploy/image/"
cp "$DNC" "$context/dnc"
docker build --file deploy/image/Dockerfile --target prebuilt --tag "${IMAGE:-dnc}" ${BASE:+--build-arg BASE="$BASE"} "$context"
