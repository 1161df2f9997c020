name: Release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    container:
      image: rust:1.95.0-bookworm
      # For buildah, and the test's namespaces.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - name: Compare the tag with the version
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: make test-release
      - run: make release
        env:
          RELEASE_URL: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
      - uses: actions/upload-artifact@v7
        with:
          name: dnc-${{ github.ref_name }}
          if-no-files-found: error
          path: target/artifacts/*

  publish:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: dnc-${{ github.ref_name }}
      - run: sha256sum --check SHA256SUMS
      - name: Push the image and the chart
        run: |
          version="${GITHUB_REF_NAME#v}"
          repository="ghcr.io/${GITHUB_REPOSITORY,,}"
          buildah login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$GH_TOKEN"
          buildah manifest create images
          for image in dnc-*-image-*.tar.gz; do buildah manifest add images "docker-archive:$image"; done
          buildah manifest push --all --format v2s2 images "docker://$repository:$version"
          helm registry login --username "$GITHUB_ACTOR" --password-stdin ghcr.io <<<"$GH_TOKEN"
          helm push "dnc-$version.tgz" "oci://$repository/charts"
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes ./*
