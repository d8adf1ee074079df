name: setup
description: Frees disk space and installs the compilers. The harness fetches all other tools itself.
inputs:
  node-version:
    description: Defaults to the oldest version that the TypeScript package supports.
    default: "20"
runs:
  using: composite
  steps:
    # GitHub guarantees only 14 GB, which is too little for the builds and the local cluster.
    - if: runner.environment == 'github-hosted'
      run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet /usr/share/swift /opt/hostedtoolcache/CodeQL
      shell: bash
    - run: rustup toolchain install 1.95 --profile minimal --component clippy,rustfmt && rustup default 1.95
      shell: bash
    - uses: actions/setup-go@v6
      with:
        go-version: "1.26"
        cache: false
    - uses: actions/setup-node@v6
      with:
        node-version: ${{ inputs.node-version }}
