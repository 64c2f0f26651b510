#!/usr/bin/env bash
# Builds the Python wheel and the Java sources of the construct, installs the wheel, and synthesizes the Python app with it.
# Requires a built package (npm run prepack), python3, and pip. Usage: synth.sh [output folder]
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
root=$(cd "$here/../../.." && pwd)
work=${1:-$(mktemp -d)}
mkdir -p "$work"

# Without the variable, npm would build the package again.
(cd "$root" && npm_config_ignore_scripts=true npx jsii-pacmak --target java --code-only --outdir "$work/sources")
test -f "$work/sources/java/pom.xml"

python3 -m venv "$work/venv"
wheel=$(cd "$root" && node scripts/wheel.ts --no-build "$(realpath "$work")/wheels")
"$work/venv/bin/pip" install --quiet --disable-pip-version-check "$wheel"
cd "$work"
CDK_OUTDIR="$work/cdk.out" JSII_SILENCE_WARNING_END_OF_LIFE_NODE_VERSION=1 "$work/venv/bin/python" "$here/app.py"
test -s "$work/cdk.out/SynktiPython.template.json"
echo "The Python app is synthesized: $work/cdk.out"
