#!/usr/bin/env bash
# Synthesizes the examples with the newest aws-cdk-lib, cdk-nag, and cfn-lint, which users get with their next upgrade.
# It ignores the pins of CI, so it can fail without a change of Synkti. Run `npm run build` first.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
unset npm_config_before PIP_CONSTRAINT

cd "$folder"
npm install --prefix . --silent --no-save --ignore-scripts aws-cdk-lib@latest cdk-nag@latest constructs@latest
python3 -m venv lint
lint/bin/pip install --quiet --no-compile cfn-lint
PATH=$folder/lint/bin:$PATH
for name in aws-cdk-lib cdk-nag; do echo "$name $(node -p "require('./node_modules/$name/package.json').version")"; done
cfn-lint --version

# A copy of the source finds these packages, and links to all others.
(cd "$root" && git ls-files -z --cached --others --exclude-standard | tar -c --null -T -) | tar -x
ln -s "$root/dist" .
for path in "$root"/node_modules/*; do [ -e "node_modules/${path##*/}" ] || ln -s "$path" node_modules/; done
PATH=$root/node_modules/.bin:$PATH

CDK_OUTDIR=cdk.out CDK_CONTEXT_JSON='{"@aws-cdk/core:validateAgainstDefaultRules": true}' node bin/app.ts
SYNKTI_TEST_LONG=true vitest run --maxWorkers=1 test/lib/examples.long.test.ts
node --conditions=synkti-source test/lib/cfn-lint.ts
