# What .ci/run and each part of .ci/release begin with. The arguments select steps.
temp=$(mktemp -d)
# Some tests run programs as other users, who must find them on the PATH. They may not list the folder, because an agent
# searches the temporary folders after each task, and would walk through all that is installed here.
chmod 711 "$temp"
wanted=("$@")
source .ci/steps.sh
source .ci/install.sh

finish() {
  local code=$?
  report_steps || code=1
  stop_docker
  rm -rf "$temp"
  exit "$code"
}
trap finish EXIT
trap 'exit 130' INT TERM

# Tests run the code of earlier releases. With this variable, they fail instead of being skipped without it.
export SYNKTI_TEST_HISTORY=required

# Runs a command with the version of Node.js that nodes have. All else runs with the one that users
# have. The `node` package on npm contains the program.
on_node_24() {
  (
    flock 9
    [ -d "$temp/node24" ] || npm install --silent --no-save --prefix "$temp/node24" node@24
  ) 9> "$temp/node24.lock"
  PATH="$temp/node24/node_modules/node/bin:$PATH"
  node --version | grep '^v24'
  # Hundreds of processes load the CDK or the command line, and this lets them share the compiled code.
  NODE_COMPILE_CACHE="$temp/compiled" "$@"
}

# Runs a suite of test/suites.ts in full. Further arguments go to Vitest.
suite() { SYNKTI_TEST_SUITE=$1 SYNKTI_TEST_CRIU="$temp/criu" npm run test:long -- "${@:2}"; }

# Adds the construct to a build, and packs the npm package and the wheels for all journeys.
pack() {
  npm run construct
  mkdir "$temp/packages"
  npm pack --ignore-scripts --silent --pack-destination "$temp/packages"
  node scripts/wheel.ts --no-build "$temp/packages/wheels"
}

# Runs a script of test/integ, which gets the packages if this run has packed them.
integ() {
  if [ -d "$temp/packages" ]; then export SYNKTI_TEST_PACKAGES=$temp/packages; fi
  node "test/integ/$1.ts" "${@:2}"
}

# The same for a script that imports an example, in which the name `synkti` must lead to the source.
integ_with_source() { NODE_OPTIONS=--conditions=synkti-source integ "$@"; }
