name: full

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-24.04
    # Together, the passes take longer than a job is allowed to run.
    strategy:
      fail-fast: false
      matrix:
        pass: [general, upgrades, production-size, simulations, fresh-seeds, deployed]
    timeout-minutes: 360
    container:
      # The setup installs Debian packages. The tests of a full disk mount small file systems.
      image: node:20-bookworm
      options: --init --shm-size=10g --privileged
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
          key: full-${{ hashFiles('**/package-lock.json', 'test/support/released.ts') }}
      - run: npm run test:full -- --pass ${{ matrix.pass }}
