# Runs each step of ci/full in a job of its own, and shorter checks on macOS, Windows and arm64. See docs/internals/checks.md.
name: gate

on:
  push:
    branches: ["**"]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      steps: ${{ steps.list.outputs.steps }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          ci/full --list | jq -Rnr '[inputs | split(" ")[0]] - ["setup"] | "steps=\(unique)"' >>"$GITHUB_OUTPUT"

  full:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(needs.list.outputs.steps) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # ci/setup installs Debian packages. The tests need root for namespaces and cgroups, and an init process.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    env:
      GOTOOLCHAIN: auto
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # make compat builds the last release from history
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - uses: actions/setup-node@v6
        with:
          node-version: 20 # the oldest that the package supports; this Debian has 18
      - run: ci/full setup "$STEP"
        env:
          STEP: ${{ matrix.step }}

  macos:
    runs-on: macos-15
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      - name: Start PostgreSQL
        run: |
          brew install postgresql@17
          bin=$(brew --prefix postgresql@17)/bin
          "$bin/initdb" --username postgres --auth trust "$RUNNER_TEMP/postgres"
          "$bin/pg_ctl" --pgdata "$RUNNER_TEMP/postgres" --log "$RUNNER_TEMP/postgres.log" start
          echo "$bin" >>"$GITHUB_PATH"
      - run: ci/readme postgres://postgres@127.0.0.1/postgres
      - run: make test
        if: ${{ !cancelled() }}
      # These tools come last, so that the steps above see only what a Mac has.
      - name: Install the tools of the packages' scripts
        if: ${{ !cancelled() }}
        run: |
          brew install bash coreutils flock micromamba
          echo "$(brew --prefix coreutils)/libexec/gnubin" >>"$GITHUB_PATH"
      - uses: actions/setup-node@v6
        if: ${{ !cancelled() }}
        with:
          node-version: 20
      - run: ci/clients-python cluster direct
        if: ${{ !cancelled() }}
      - run: ci/clients-node cluster direct
        if: ${{ !cancelled() }}

  smoke:
    strategy:
      fail-fast: false
      matrix:
        system: [windows-2025, ubuntu-24.04-arm]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 20
    defaults:
      run:
        shell: bash
    steps:
      - run: git config --global core.autocrlf false
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
      - run: ci/smoke
      - run: make test-short
        if: runner.os == 'Linux'
