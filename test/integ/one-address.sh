#!/usr/bin/env bash
# A user without root installs the last commit from a Git URL. Then the user runs journeys/one-address.ts and `npm test` in a
# network whose loopback has only 127.0.0.1, as on a Mac. Run it as root on Linux, after `npm ci`.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
home=$(mktemp -d /tmp/synkti-user-XXXXXX)
trap 'rm -rf "$home"' EXIT
as_user=(setpriv --reuid 65534 --regid 65534 --clear-groups
  env -u XDG_CACHE_HOME -u npm_config_cache -u PIP_CONSTRAINT -u TMPDIR HOME="$home" PATH="$home/venv/bin:$PATH")

with_one_address() {
  unshare --net sh -ec 'ip link set lo up; ip address flush dev lo; ip address add 127.0.0.1/32 dev lo; exec "$@"' sh "$@"
}

git clone --quiet --no-hardlinks "$root" "$home/synkti"
cp -a "$root/node_modules" "$home/synkti/"
chown -R 65534:65534 "$home"
cd "$home/synkti"
"${as_user[@]}" python3 -m venv "$home/venv"
time "${as_user[@]}" pip install --quiet "git+file://$home/synkti"
# That network reaches no index, so the user's settings of pip name a folder.
"${as_user[@]}" pip download --quiet --dest "$home/wheels" numpy packaging "$(grep -o 'uv==[0-9.]*' packages/node-scripts/run/install.py)"
with_one_address "${as_user[@]}" PIP_NO_INDEX=1 PIP_FIND_LINKS="$home/wheels" node test/integ/journeys/one-address.ts
with_one_address "${as_user[@]}" npm test

# Another rehearsal names one command, and passes after it.
export REHEARSAL='node dist/synkti.mjs rehearse --app "node test/integ/fixed-port-app.ts" --interrupt 0@1s'
with_one_address bash -ec '
  advice=$("$@" sh -c "$REHEARSAL" 2>&1) && exit 1
  echo "$advice"
  eval "$(sed -n "s/^ *sudo //p" <<< "$advice")"
  "$@" sh -c "$REHEARSAL"' bash "${as_user[@]}" CDK_VALIDATION=false
