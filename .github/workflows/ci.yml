# Runs `.ci/run` for every push to main, every pull request and every release.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  run:
    runs-on: ubuntu-latest
    # The script installs Debian's packages as root.
    container:
      image: rust:1.100-bookworm
      # The tests kill members, and an init process must reap those whose parent has exited.
      options: --init
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      # The checkout belongs to the runner's user, not to root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - uses: ./.github/actions/python
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache-dependency-path: tests/**/*.sum
      - uses: Swatinem/rust-cache@v2
        with:
          cache-on-failure: true
      - run: bash .ci/run
