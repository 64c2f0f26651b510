# Publishes a tag such as v0.2.0 to npm and PyPI, both with provenance, if it passes all checks. Both registries must
# trust this workflow (trusted publishing), so it needs no stored tokens.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  placeholders:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci && node scripts/check-publication.ts
  checks:
    needs: placeholders
    uses: ./.github/workflows/ci.yml
  npm:
    runs-on: ubuntu-latest
    needs: checks
    environment: release
    permissions:
      contents: read
      id-token: write
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
      - run: npm ci
      - name: Compare the tag with the version in package.json
        run: test "$GITHUB_REF_NAME" = "v$(node --print "require('./package.json').version")"
      - run: npm publish --provenance --access public
  python:
    runs-on: ubuntu-latest
    needs: npm
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci && npm run prepack
      - run: examples/cdk/python/synth.sh "$RUNNER_TEMP/python"
      - uses: actions/upload-artifact@v7
        with:
          name: wheels
          path: ${{ runner.temp }}/python/wheels/synkti*.whl
          if-no-files-found: error
  pypi:
    runs-on: ubuntu-latest
    needs: python
    environment: release
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: wheels
          path: dist
      - uses: pypa/gh-action-pypi-publish@release/v1
