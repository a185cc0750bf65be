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
    # Each pass of the release check, and each pass of the soak.
    strategy:
      fail-fast: false
      matrix:
        run:
          - test:full -- --pass deployed
          - test:full -- --pass client-threads
          - test:full -- --pass simulations
          - test:full -- --pass clusters --shard 1/3
          - test:full -- --pass clusters --shard 2/3
          - test:full -- --pass clusters --shard 3/3
          - test:full -- --pass timing
          - test:full -- --pass upgrades
          - test:full -- --pass production-size
          - soak -- --pass simulations --minutes 320
          - soak -- --pass clusters --minutes 320
          - soak -- --pass timing --minutes 320
          - soak -- --pass upgrades --minutes 320
          - soak -- --pass production-size --minutes 320
          # Only these two passes always use all their time.
          - soak -- --pass fresh-seeds --minutes 60
          - soak -- --pass search --minutes 60
    timeout-minutes: 360
    container:
      # The setup installs Debian packages. The tests of a full disk mount small file systems.
      image: node:26-bookworm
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
      - run: npm run ${{ matrix.run }}
      - if: startsWith(matrix.run, 'test:full') && !cancelled()
        uses: actions/upload-artifact@v4
        with:
          name: test-results-${{ strategy.job-index }}
          path: .build/test-results
          include-hidden-files: true
