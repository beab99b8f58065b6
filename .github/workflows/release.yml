# Builds the packages for a version tag, such as v0.1.0, and uploads them to its release page.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: write
  packages: write

jobs:
  packages:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - name: Check that the tag matches the version in Cargo.toml
        run: grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      # The simulator is linked dynamically, so the glibc of the build is the oldest on which it is sure to run.
      - name: Build with glibc 2.35
        run: |
          mkdir packages/out
          docker run --rm --volume "$PWD:/source" --volume "$(rustc --print sysroot):/rust:ro" --workdir /source \
            ubuntu:22.04 bash -euc '
              apt-get update
              DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends build-essential ca-certificates git
              git config --global --add safe.directory /source
              PATH=/rust/bin:$PATH bash packages/build packages/out'
      - run: cd packages/out && sha256sum -- * > SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --title "$GITHUB_REF_NAME" --notes "See CHANGELOG.md." packages/out/*
        env:
          GH_TOKEN: ${{ github.token }}

  image:
    needs: packages
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker build --file Containerfile --tag "$image:${GITHUB_REF_NAME#v}" .
          docker run --rm --entrypoint test "$image:${GITHUB_REF_NAME#v}" -s /etc/ssl/certs/ca-certificates.crt
          docker push "$image:${GITHUB_REF_NAME#v}"
        env:
          TOKEN: ${{ github.token }}
