name: setup
description: Frees disk space and installs the compilers. The harness fetches all other tools itself.
inputs:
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
    - run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt && rustup default 1.100
      shell: bash
    - uses: actions/setup-go@v6
      with:
        go-version: "1.27"
        cache: false
    - uses: actions/setup-node@v6
      with:
        node-version: "26"
    - uses: actions/setup-python@v6
      with:
        python-version: "3.15"
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: "25"
    - if: inputs.cache != ''
      uses: Swatinem/rust-cache@v2
      with:
        shared-key: ${{ inputs.cache }}
        cache-directories: ~/.cache/taskstore
        # Only the default branch's caches are visible to every pull request.
        save-if: ${{ github.ref == 'refs/heads/main' }}
