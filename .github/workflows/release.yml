# Tests and publishes a release for each tag. The images and charts are pushed under the repository's owner.
#
# The name of this file is part of the signing identity, which docs/installing.md tells users to check.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  verify:
    uses: ./.github/workflows/verify-all.yml
  publish:
    needs: verify
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    permissions:
      contents: write
      packages: write
      # For keyless signing.
      id-token: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: sigstore/cosign-installer@v4.1.2
      - run: rustup target add aarch64-unknown-linux-gnu
      - run: rustup component add llvm-tools
      - run: sudo apt-get update && sudo apt-get install --yes buildah gcc-aarch64-linux-gnu libc6-dev-arm64-cross
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
        env:
          GH_TOKEN: ${{ github.token }}
      - run: cargo artifacts --registry "ghcr.io/$GITHUB_REPOSITORY_OWNER" --push --sign --tag "$GITHUB_REF_NAME"
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes target/artifacts/*
        env:
          GH_TOKEN: ${{ github.token }}
