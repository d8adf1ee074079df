name: setup
description: Frees disk space and installs the compilers. The harness fetches all other tools itself.
inputs:
  node-version:
    description: Defaults to the oldest version that the TypeScript package supports.
    default: "20"
  cache:
    description: The name of a cache for dependencies and tools. Empty for none, as in a release build.
    default: ""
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
    - if: inputs.cache != ''
      uses: Swatinem/rust-cache@v2
      with:
        shared-key: ${{ inputs.cache }}
        cache-directories: ~/.cache/taskstore
        # Only the default branch's caches are visible to every pull request.
        save-if: ${{ github.ref == 'refs/heads/main' }}
