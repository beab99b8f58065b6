# Every night, runs generated plans with new seeds on four machines, and each job of `.ci/nightly --list` on a machine
# of its own. Failures and coverage reports are kept for 30 days.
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
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: fuzz
          cache-on-failure: true
      - run: bash .ci/nightly "${{ inputs.minutes || '60' }}" "${{ matrix.shard }}/4"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: shard-${{ matrix.shard }}
          path: |
            reports/nightly
            scenarios/found
          retention-days: 30

  # Aggregates the shards. Fails if any shard found a failure, or if no shard reached some coverage point.
  sum:
    needs: fuzz
    if: always()
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install 1.100 --profile minimal && rustup default 1.100
      - uses: Swatinem/rust-cache@v2
        with:
          shared-key: fuzz
          cache-on-failure: true
      - uses: actions/download-artifact@v8
        with:
          pattern: shard-*
          path: shards
          merge-multiple: true
      - run: bash .ci/nightly sum shards/reports/nightly
      - run: cat shards/reports/nightly/summary.md >>"$GITHUB_STEP_SUMMARY"
        if: always()
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: report
          path: shards/reports/nightly
          retention-days: 30

  list:
    runs-on: ubuntu-latest
    timeout-minutes: 5
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v7
      - id: list
        # An explicit shell turns on pipefail.
        shell: bash
        run: |
          jobs=$(bash .ci/nightly --list | jq --raw-input --null-input --compact-output '[inputs | split(" ")[0]]')
          echo "jobs=$jobs" >>"$GITHUB_OUTPUT"

  check:
    name: ${{ matrix.job }}
    needs: list
    runs-on: ubuntu-latest
    # The jobs install Debian's packages as root, and `etcd-bugs` needs the etcd 3.4.23 of Debian 12.
    container:
      image: rust:1.100-bookworm
      # The tests kill members, and an init process must reap those whose parent has exited.
      options: --init
    timeout-minutes: 340
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    steps:
      - uses: actions/checkout@v7
        with:
          # The job `upgrades` builds earlier commits.
          fetch-depth: 0
      # The checkout belongs to the runner's user, not to root.
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      # Also installs micromamba.
      - uses: ./.github/actions/python
      - uses: actions/setup-go@v7
        with:
          go-version: "1.27"
          cache: false
      - uses: actions/setup-java@v5
        if: matrix.job == 'clients'
        with:
          distribution: temurin
          java-version: 25
      - uses: stCarolas/setup-maven@v5
        if: matrix.job == 'clients'
        with:
          maven-version: 3.10.3
      - uses: actions/setup-node@v7
        if: matrix.job == 'clients' || matrix.job == 'linters'
        with:
          node-version: 26
      - uses: Swatinem/rust-cache@v2
        with:
          # One cache for each job would exceed the repository's quota. This job builds both the release and the
          # development profile.
          shared-key: jobs
          save-if: ${{ matrix.job == 'rules' }}
          cache-on-failure: true
      - run: bash .ci/nightly --only "${{ matrix.job }}"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: job-${{ matrix.job }}
          path: |
            reports/nightly
            reports/latest
            target/kubernetes/run/*.log
            target/robustness
            target/etcd-suite/*/with-*/*.log
          if-no-files-found: ignore
          retention-days: 30
