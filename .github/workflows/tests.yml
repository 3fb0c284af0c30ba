# Runs the project's own scripts; docs/contributing/tests.md describes them. This workflow has not yet run on GitHub.
name: tests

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
  gate:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix:
        node: ["20.19.0", "22", "24"]
    runs-on: ubuntu-latest
    timeout-minutes: 60
    # The scripts install Debian's packages. The tests mount small disks, create network namespaces and trace system calls.
    container:
      image: node:${{ matrix.node }}-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run

  nightly:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    strategy:
      fail-fast: false
      matrix:
        node: ["20.19.0", "24"]
        part:
          - seeds
          - scenarios
          - simulator
          - mutants
          - backup-schedules
          - schedules
          - simulated
          - releases
          - deployment
          - runbooks
          - manual
          - client-failover
          - clients
          - backups
          - processes
          - tools
          - components
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: node:${{ matrix.node }}-bookworm
      # Podman cannot keep its layers on the container's own overlay file system.
      options: --privileged --init --volume /var/lib/containers
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade test builds an earlier commit.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run nightly --part ${{ matrix.part }}
      - if: ${{ !cancelled() && matrix.part == 'deployment' }}
        run: npm audit
