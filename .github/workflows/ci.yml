# This workflow has never run; only actionlint has checked it.
# It only calls the project's scripts, so that each job can be repeated on a developer's machine.
name: CI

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
  list:
    runs-on: ubuntu-24.04
    outputs:
      stages: ${{ steps.list.outputs.stages }}
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v4
      - id: list
        # No script can install topicctl, so its part would always be incomplete.
        run: |
          as_json() { jq --raw-input . | jq --slurp --compact-output .; }
          echo "stages=$(.ci/run --list | as_json)" >>"$GITHUB_OUTPUT"
          echo "parts=$(tail -n +2 integration/soak/results.tsv | cut -f 1 | grep -vx topicctl | as_json)" >>"$GITHUB_OUTPUT"

  gate:
    if: github.event_name == 'push' || github.event_name == 'pull_request'
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # The tests build the releases from the history.
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x
          check-latest: true
      - uses: mamba-org/setup-micromamba@v2
      # Network namespaces and mounts need root.
      - run: sudo --preserve-env env "PATH=$PATH" .ci/run ${{ matrix.stage }}

  soak:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x
          check-latest: true
      - uses: mamba-org/setup-micromamba@v2
      - run: .ci/run --install
      - run: sudo --preserve-env env "PATH=$PATH" make soak PARTS=${{ matrix.part }}
      - if: always()
        uses: actions/upload-artifact@v4
        with:
          name: soak-${{ matrix.part }}
          path: |
            integration/soak/results.tsv
            bin/soak

  vuln:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version: 1.26.x
          check-latest: true
      - run: make vuln
