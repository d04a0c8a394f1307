name: ci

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
  # The tests install Debian's packages, and need root for network namespaces and loop devices.
  gate:
    if: github.event_name != 'schedule'
    runs-on: ubuntu-24.04
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false, fetch-depth: 0} # the previous release is built from the history
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run
      - name: Compile for all platforms
        run: make release

  soak:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --volume /dev:/dev --volume /tmp
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false, fetch-depth: 0} # the previous release is built from the history
      - run: git config --global --add safe.directory "$PWD"
      - uses: actions/setup-node@v5
        with: {node-version: 26}
      - uses: mamba-org/setup-micromamba@v2
        with: {init-shell: none}
      - run: .ci/tools soak
      - run: make soak WITHOUT=drill-platforms # it needs version 1 of control groups, which these runners lack
      - if: failure()
        uses: actions/upload-artifact@v4
        with: {name: soak-logs, path: bin/soak}

  vulncheck:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - uses: actions/setup-go@v6
        with: {go-version-file: go.mod}
      - run: make vulncheck
