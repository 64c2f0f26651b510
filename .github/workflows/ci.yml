name: ci
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  ci:
    runs-on: ubuntu-latest
    # The oldest supported version of Node.js. `.ci/run` installs other programs as root.
    container:
      image: node:20-bookworm
      options: --cap-add=NET_ADMIN
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
        with:
          # Tests run the code of earlier releases.
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run
