name: Set up the build
description: Installs the tools that the Makefile does not, in a Debian 12 container with Rust.
runs:
  using: composite
  steps:
    - uses: actions/setup-node@v7
      with:
        node-version: 20
    - uses: taiki-e/install-action@v2
      with:
        tool: cargo-nextest
    - name: Trust the checkout, which another user owns
      shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    - uses: mamba-org/setup-micromamba@v3
      with:
        init-shell: none
