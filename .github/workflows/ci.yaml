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
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        # The nightly run and a manual one are the release check, which is too long for one job.
        arguments: >-
          ${{ fromJSON(contains(fromJSON('["schedule", "workflow_dispatch"]'), github.event_name)
          && '["full ..sweep", "full sweep..memory", "full memory..backup", "full backup.."]' || '[""]') }}
    # The release needs Debian's libraries, and some tests create namespaces and mounts.
    container:
      image: node:20-bookworm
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
      - run: .ci/run ${{ matrix.arguments }}
