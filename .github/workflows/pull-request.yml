name: pull-request
on:
  pull_request:
  # Fills the caches.
  push:
    branches: [main]
permissions:
  contents: read
concurrency:
  group: pull-request-${{ github.ref }}
  cancel-in-progress: true
jobs:
  verify:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        # `cargo verify workflow` fails if a check of the default run is missing here.
        checks:
          - fmt imports clippy generated workflow charts test compat
          - python outbox go conformance typescript azure ipv6 ui site sign-in
          - sim soak memory compat-clients work packages
          - operator images e2e
    steps:
      - uses: actions/checkout@v5
        with:
          # Some checks read the last release from the history.
          fetch-depth: 0
          persist-credentials: false
      - uses: ./.github/actions/setup
        with:
          cache: verify-${{ strategy.job-index }}
      # The local cluster needs root.
      - run: sudo --preserve-env env "PATH=$PATH" cargo verify --seed "$GITHUB_SHA" ${{ matrix.checks }}
      - if: contains(matrix.checks, 'charts')
        run: docker compose --file charts/compose.yaml config --quiet
      - if: contains(matrix.checks, 'sim')
        run: sudo --preserve-env env "PATH=$PATH" cargo sim --minutes 10
      # The cache is saved without root.
      - run: sudo chown --recursive "$USER" target ~/.cargo ~/.cache
