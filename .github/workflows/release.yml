# Tests and publishes a release for each tag. The images and charts are pushed under the repository's owner.
# Started by hand, it is a trial run: it tests and builds the same files, and publishes nothing.
#
# The name of this file is part of the signing identity, which docs/installing.md tells users to check.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  verify:
    uses: ./.github/workflows/verify-all.yml
  macos:
    runs-on: macos-15
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - run: cargo build --locked --release --package taskstore-node --package taskstore-operator --bin taskstore --bin kubectl-taskstore
      - name: Complete a task
        run: |
          PATH=$PWD/target/release:$PATH
          kubectl-taskstore --help
          taskstore dev &
          taskstore work mail -- tr '[:lower:]' '[:upper:]' &
          curl --fail --retry 30 --retry-all-errors --retry-delay 1 localhost:7403/ready
          taskstore task create mail --id first --payload hello
          taskstore task get first --wait 30s --full | grep HELLO
          jobs -p | xargs kill
      - uses: actions/upload-artifact@v6
        with:
          name: macos
          path: |
            target/release/taskstore
            target/release/kubectl-taskstore
          if-no-files-found: error
  publish:
    needs: [verify, macos]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: read
      packages: write
      # For keyless signing.
      id-token: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: sigstore/cosign-installer@v4.1.2
      - run: rustup target add aarch64-unknown-linux-gnu aarch64-unknown-linux-musl x86_64-unknown-linux-musl
      - run: rustup component add llvm-tools
      - run: sudo apt-get update && sudo apt-get install --yes buildah gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - uses: actions/download-artifact@v7
        with:
          name: macos
          path: target/macos
      - if: github.event_name != 'push'
        run: cargo xtask artifacts --registry "ghcr.io/$GITHUB_REPOSITORY_OWNER" --macos target/macos
      - if: github.event_name == 'push'
        run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
        env:
          GH_TOKEN: ${{ github.token }}
      - if: github.event_name == 'push'
        run: cargo xtask artifacts --registry "ghcr.io/$GITHUB_REPOSITORY_OWNER" --macos target/macos --push --sign --tag "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: target/artifacts
          if-no-files-found: error
  # A separate job, so that it can be rerun without a rebuild once the packages are public.
  announce:
    if: github.event_name == 'push'
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: artifacts
      - run: sudo apt-get update && sudo apt-get install --yes skopeo
      - name: Pull the images and charts without credentials
        run: |
          while read -r reference; do
            if ! skopeo copy --all --src-no-creds "docker://$reference" "dir:$(mktemp -d)"; then
              echo "::error::Cannot pull $reference. New packages are private: make all four public, and rerun this job."
              exit 1
            fi
          done < artifacts/images.txt
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --verify-tag --generate-notes artifacts/*
        env:
          GH_TOKEN: ${{ github.token }}
