# The gate for every change, and every slice of the other tests every night. What they do is decided by .ci/run, which you can also run yourself.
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
        description: Also run every slice of the other tests
        type: boolean

permissions:
  contents: read

concurrency:
  group: ${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  slices:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.list.outputs.names }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v7
        with:
          python-version-file: .python-version
      - id: list
        run: echo "names=$(python3 tests/slices.py)" >>"$GITHUB_OUTPUT"

  test:
    needs: slices
    strategy:
      fail-fast: false
      matrix:
        # Slices build older releases and use the thread sanitizer, which need Debian 12.
        debian: ${{ fromJSON((github.event_name == 'schedule' || inputs.full) && '["12"]' || '["12", "13"]') }}
        slice: ${{ fromJSON((github.event_name == 'schedule' || inputs.full) && needs.slices.outputs.names || '["gate"]') }}
    env:
      LANG: C.UTF-8
    runs-on: ubuntu-latest
    timeout-minutes: 210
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
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the previous release is built from its commit, and the linters compare with an earlier one
          persist-credentials: false
      - id: cache
        uses: actions/cache/restore@v5
        with:
          path: |
            ~/.cache
            ~/.cargo/registry
          key: debian-${{ matrix.debian }}-${{ matrix.slice }}-${{ github.run_id }}
          restore-keys: |
            debian-${{ matrix.debian }}-${{ matrix.slice }}-
            debian-${{ matrix.debian }}-gate-
      # This limit is shorter than the job's, so that the steps below also run after a time-out.
      - run: .ci/run ${{ matrix.slice != 'gate' && format('--slice {0}', matrix.slice) || '' }}
        timeout-minutes: 180
      - if: failure() || cancelled()
        uses: actions/upload-artifact@v7
        with:
          name: logs-debian-${{ matrix.debian }}-${{ matrix.slice }}
          path: |
            build/logs
            build/dev/broken
            tests/record.json
      - if: ${{ !cancelled() && steps.cache.outcome == 'success' }}
        uses: actions/cache/save@v5
        with:
          path: |
            ~/.cache
            ~/.cargo/registry
          key: ${{ steps.cache.outputs.cache-primary-key }}
