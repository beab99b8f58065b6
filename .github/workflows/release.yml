# Tests a version tag, such as v0.1.0. Then builds its packages and images for x86-64 and arm64, and publishes them.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  packages:
    needs: test
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - name: Check that the tag matches the version in Cargo.toml
        run: grep -qx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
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
      # The tests above run only on x86-64.
      - name: Run the packaged simulator
        run: |
          tar --extract --file packages/out/*.tar.gz --strip-components 1 --directory "$RUNNER_TEMP"
          cd "$RUNNER_TEMP" && ./gatehouse-sim run --all
      - uses: actions/upload-artifact@v7
        with:
          name: packages-${{ matrix.runner }}
          path: packages/out

  image:
    needs: packages
    permissions:
      contents: read
      packages: write
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
      - run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-$(dpkg --print-architecture)
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
          docker build --file Containerfile --tag "$image" .
          docker run --rm --entrypoint test "$image" -s /etc/ssl/certs/ca-certificates.crt
          docker push "$image"
        env:
          TOKEN: ${{ github.token }}

  publish:
    needs: image
    permissions:
      contents: write
      packages: write
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/download-artifact@v8
        with:
          pattern: packages-*
          merge-multiple: true
      - run: sha256sum -- * > SHA256SUMS
      - run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --title "$GITHUB_REF_NAME" --notes "See CHANGELOG.md." ./*
        env:
          GH_TOKEN: ${{ github.token }}
