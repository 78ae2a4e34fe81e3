# The gate for every change, and all tests every night. What they do is decided by .ci/run, which you can also run yourself.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      full:
        description: Run all tests, not only the gate
        type: boolean

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        # --full builds the previous release, which needs Debian 12.
        debian: ${{ fromJSON((github.event_name == 'schedule' || inputs.full) && '["12"]' || '["12", "13"]') }}
        # Each part of --full is a job of its own, because together they can exceed the limit of six hours.
        part: ${{ fromJSON((github.event_name == 'schedule' || inputs.full) && '["checks", "unit", "integration", "console", "deploy", "interop", "torture", "explore", "fuzz", "sanitizers"]' || '["gate"]') }}
    env:
      LANG: C.UTF-8
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container:
      image: debian:${{ matrix.debian }}
      # Tests mount small disks, make network namespaces and run containers, and .ci/run allows no skipped test.
      options: --privileged --init
      volumes:
        - /var/lib/containers
    steps:
      - name: Install what the checkout and the cache need
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git zstd
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the previous release is built from its commit, and the linters compare with an earlier one
          persist-credentials: false
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache
            ~/.cargo/registry
          key: debian-${{ matrix.debian }}-${{ matrix.part }}-${{ github.run_id }}
          restore-keys: |
            debian-${{ matrix.debian }}-${{ matrix.part }}-
            debian-${{ matrix.debian }}-gate-
      - name: Install micromamba, which fetches the object storages
        if: matrix.part != 'gate'
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run ${{ matrix.part != 'gate' && format('--full {0}', matrix.part) || '' }}
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-debian-${{ matrix.debian }}-${{ matrix.part }}
          path: build/logs
