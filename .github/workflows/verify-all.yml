# The full test suite, for the nightly and release workflows.
name: verify-all
on:
  workflow_call:
permissions:
  contents: read
jobs:
  verify:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # A job may run for six hours at most. `cargo verify workflow` fails if a check is missing here.
        checks:
          - fmt imports clippy generated workflow charts test
          - upgrade compat compat-clients manuals memory instructions soak porcupine
          - python outbox go conformance typescript azure ipv6 ui site sign-in keycloak work packages
          - sim planted
          - images containerfile release
          - operator e2e
          - ecosystem
          - monitoring
          - macos arm64 cgroup-v2
          - fuzz
    steps:
      - uses: actions/checkout@v5
        with:
          # Some checks read the last release from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
      - if: contains(matrix.checks, 'macos')
        run: rustup target add aarch64-apple-darwin aarch64-unknown-linux-gnu
      - if: contains(matrix.checks, 'release') || contains(matrix.checks, 'e2e')
        run: rustup target add x86_64-unknown-linux-musl
      # The local cluster needs root.
      - run: sudo --preserve-env env "PATH=$PATH" cargo verify --all ${{ matrix.checks }}
      - if: failure() && matrix.checks == 'fuzz'
        uses: actions/upload-artifact@v6
        with:
          name: fuzzer
          path: target/fuzzer
  advisories:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: cargo xtask advisories
