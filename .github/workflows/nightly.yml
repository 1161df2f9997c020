name: Nightly

on:
  schedule:
    - cron: '17 6 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  nightly:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    # The parts of `make nightly`. Together they could exceed the time limit of one job.
    strategy:
      fail-fast: false
      matrix:
        part: [tests, interfaces, packages, release, faults]
    container:
      image: rust:1.95.0-bookworm
      # For network namespaces and nested containers.
      options: --init --privileged
    steps:
      - uses: actions/checkout@v7
        with:
          # The upgrade tests build earlier releases.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: make nightly NIGHTLY=${{ matrix.part }}

  advisories:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    container:
      image: rust:1.95.0-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v7
      - run: make advisories
