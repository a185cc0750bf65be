name: daily

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-24.04
    # The release check, and each pass of the soak.
    strategy:
      fail-fast: false
      matrix:
        pass: [full, simulations, clusters, timing, upgrades, production-size, fresh-seeds, search]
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
      - if: matrix.pass == 'full'
        run: npm run test:full
      - if: matrix.pass == 'full' && !cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: test-results
          path: .build/test-results
          include-hidden-files: true
      - if: matrix.pass != 'full'
        run: npm run soak -- --pass ${{ matrix.pass }} --minutes "$MINUTES"
        env:
          # Only these two passes always use all their time.
          MINUTES: ${{ (matrix.pass == 'fresh-seeds' || matrix.pass == 'search') && 60 || 320 }}
