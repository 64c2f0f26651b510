name: ci
on:
  pull_request:
  push:
    branches: [main]
  # The slow steps run each night, so that a release holds no surprise.
  schedule:
    - cron: "17 3 * * *"
  # A release runs these checks first.
  workflow_call:
permissions:
  contents: read
jobs:
  # Selects the parts of .ci/release that run side by side. The part `change` is .ci/run.
  parts:
    runs-on: ubuntu-latest
    outputs:
      names: ${{ steps.all.outputs.names || '["change"]' }}
    steps:
      - uses: actions/checkout@v7
      - id: all
        if: github.event_name == 'schedule' || github.ref_type == 'tag'
        shell: bash
        run: .ci/release --list | jq --null-input --raw-input --raw-output '"names=\([inputs])"' >> "$GITHUB_OUTPUT"
  check:
    needs: parts
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.parts.outputs.names) }}
    runs-on: ubuntu-latest
    # The oldest supported version of Node.js. Each part installs other programs as root, and some start a Docker engine.
    container:
      image: node:26-bookworm
      options: --privileged
      # The engine cannot keep its images in the layered file system of a container.
      volumes: [/tmp]
    # A part should take at most 45 minutes. This limit ends one that hangs.
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          # Tests run the code of earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v3
      - run: .ci/release ${{ matrix.part }}
  # What a new user does on a Mac. The scripts in .ci need Debian.
  macos:
    # It has not run yet. Remove this line, and the README's warning, once it passes.
    continue-on-error: true
    runs-on: macos-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-python@v7
        with:
          python-version: "3.15"
      - run: npm ci
      - run: pip install .
      - run: node test/integ/journeys/one-address.ts
      - if: ${{ !cancelled() }}
        run: npm test
