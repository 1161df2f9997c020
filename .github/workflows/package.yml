name: Package

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  package:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: rust:1.95.0-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
      - uses: ./.github/actions/setup
      - run: make deb clients
      - uses: actions/upload-artifact@v7
        with:
          name: dnc-${{ github.ref_name }}
          if-no-files-found: error
          path: |
            target/debian/*.deb
            target/clients/*.whl
            target/clients/*.tgz
