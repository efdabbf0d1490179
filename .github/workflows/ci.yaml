# This workflow has never run: the project has had no hosted runner.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  linux:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        tier: >-
          ${{ fromJSON(contains(fromJSON('["schedule", "workflow_dispatch"]'), github.event_name)
          && '["full", "extended"]' || '["ci"]') }}
    # The release needs Debian's libraries, and some tests create namespaces and mounts.
    container:
      image: node:26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The compatibility run and the upgrades take the releases from git.
      - uses: actions/setup-go@v5
        with:
          go-version-file: test/etcd/reference/go.mod
          cache-dependency-path: test/**/go.sum
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - if: matrix.tier == 'ci'
        run: .ci/run
      - if: matrix.tier == 'full'
        run: .ci/run full
      # Each day begins at another step.
      - if: matrix.tier == 'extended'
        run: .ci/run extended --minutes 240 --rotation "$(($(date +%s) / 86400))"

  platforms:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04-arm, macos-15]
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version-file: .node-version
      - run: npm test
      - if: ${{ !cancelled() }}
        run: npm run conformance
      - if: ${{ !cancelled() }}
        run: npm run chaos -- --seed 1
