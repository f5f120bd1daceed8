# Builds the archives and the Python and Node.js packages for a version tag, and attaches them to a draft release. See docs/internals/checks.md.
name: release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/gate.yml

  release:
    needs: gate
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          check-latest: true
          cache: false
      - uses: actions/setup-node@v6
        with:
          node-version: 22
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: ${{ runner.temp }}/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: echo "$RUNNER_TEMP/bin" >>"$GITHUB_PATH"
      - run: ci/release --check-tag "$GITHUB_REF_NAME"
      - run: make release
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "See CHANGELOG.md." dist/*
        env:
          GH_TOKEN: ${{ github.token }}
      # Go finds the versions of a nested module by tags with its directory.
      - run: gh api "repos/$GITHUB_REPOSITORY/git/refs" -f "ref=refs/tags/adapters/controller/$GITHUB_REF_NAME" -f "sha=$(git rev-parse HEAD)"
        env:
          GH_TOKEN: ${{ github.token }}
