name: gate

on:
  push:
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  gate:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container:
      # The setup installs Debian packages.
      image: node:26-bookworm
      options: --init --shm-size=10g
    steps:
      - uses: actions/checkout@v4
        with:
          # The tests build earlier releases from the history.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/cache@v4
        with:
          path: |
            ~/.npm
            ~/.cache/kvraft/releases
          key: gate-${{ hashFiles('**/package-lock.json', 'test/support/released.ts') }}
      - run: .ci/run
