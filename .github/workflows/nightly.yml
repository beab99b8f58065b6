# Runs generated plans with new seeds every night, on four machines. Failures and coverage reports are kept for 30 days.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      minutes:
        description: Minutes of fuzzing per machine
        default: "60"

permissions:
  contents: read

jobs:
  fuzz:
    runs-on: ubuntu-latest
    timeout-minutes: 340
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v4
        with:
          # The API check compares with earlier commits.
          fetch-depth: 0
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends etcd-client etcd-server protobuf-compiler libprotobuf-dev
      - uses: mamba-org/setup-micromamba@v2
        if: matrix.shard == 1
      - run: bash .ci/nightly "${{ inputs.minutes || '60' }}" "${{ matrix.shard }}/4"
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: shard-${{ matrix.shard }}
          path: |
            reports/nightly
            scenarios/found
            target/kubernetes/run/*.log
            target/robustness
            target/etcd-suite/*/with-*/*.log
          retention-days: 30

  # Installs the binaries the way a new user would, and tests the .deb.
  packages:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends etcd-client
      - run: sudo env "PATH=$PATH" "HOME=$HOME" bash packages/try

  # Aggregates the shards. Fails if any shard found a failure, or if no shard reached some coverage point.
  sum:
    needs: fuzz
    if: always()
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - uses: actions/download-artifact@v4
        with:
          pattern: shard-*
          path: shards
          merge-multiple: true
      - run: bash .ci/nightly sum shards/reports/nightly
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: report
          path: shards/reports/nightly
          retention-days: 30
