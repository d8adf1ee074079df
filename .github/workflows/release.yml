# Publishes a release for each tag. `cargo artifacts` does the work and runs anywhere. The images are pushed under the
# repository's owner.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: write
  packages: write
  # For keyless signing.
  id-token: write
jobs:
  release:
    runs-on: ubuntu-24.04
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v4
      - uses: sigstore/cosign-installer@v3
      - run: rustup target add aarch64-unknown-linux-gnu
      - run: rustup component add llvm-tools
      - run: sudo apt-get update && sudo apt-get install --yes buildah gcc-aarch64-linux-gnu
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
      - run: cargo artifacts --registry "ghcr.io/$GITHUB_REPOSITORY_OWNER" --push --tag "$GITHUB_REF_NAME"
      - run: xargs cosign sign --yes < target/artifacts/images.txt
      - run: cosign sign-blob --yes --bundle target/artifacts/SHA256SUMS.bundle target/artifacts/SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes target/artifacts/*
