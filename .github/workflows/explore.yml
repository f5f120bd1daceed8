# Looks for new bugs every night, with new seeds and the fuzz corpus of the night before. See docs/internals/checks.md.
name: explore

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The seed of a run to repeat. Leave it empty for a new seed.

permissions:
  contents: read

concurrency: explore

jobs:
  explore:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.26"
          cache: false # its cache would include an outdated corpus
      - run: echo "CORPUS=$(go env GOCACHE)/fuzz" >>"$GITHUB_ENV"
      # A cache entry never changes, so each run saves a new one, and the next run restores the latest.
      - uses: actions/cache/restore@v5
        with:
          path: ${{ env.CORPUS }}
          key: fuzz-corpus-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: fuzz-corpus-
      - run: make explore
        env:
          EXPLORE_SEED: ${{ inputs.seed }}
      - if: always()
        uses: actions/cache/save@v5
        with:
          path: ${{ env.CORPUS }}
          key: fuzz-corpus-${{ github.run_id }}-${{ github.run_attempt }}
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: failing-inputs
          path: |
            **/testdata/fuzz/
            **/testdata/rapid/
