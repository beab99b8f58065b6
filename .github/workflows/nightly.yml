# Drawn plans of new seeds every night, on four machines. What they find and what they have seen is kept for a month.
name: nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
    inputs:
      minutes:
        description: Minutes on each machine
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
        share: [1, 2, 3, 4]
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
      - run: bash .ci/nightly "${{ inputs.minutes || '60' }}" "${{ matrix.share }}/4"
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: share-${{ matrix.share }}
          path: |
            reports/nightly
            scenarios/found
            target/robustness
          retention-days: 30

  # The programs as a stranger installs them, and the .deb.
  packages:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - run: sudo apt-get update && sudo apt-get install -y --no-install-recommends etcd-client
      - run: sudo env "PATH=$PATH" "HOME=$HOME" bash packages/try

  # Fails where a find was, and where a mark was seen by none of them.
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
          pattern: share-*
          path: shares
          merge-multiple: true
      - run: bash .ci/nightly sum shares/reports/nightly
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: report
          path: shares/reports/nightly
          retention-days: 30
