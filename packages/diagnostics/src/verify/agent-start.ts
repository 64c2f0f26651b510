/**
 * The steps by which an instance of the experiment `boot` repeats what a node of `synkti up` does before its agent runs.
 * lib/node/user-data.ts has the original, which needs the CDK and a cluster. A test compares the packages.
 */

/** The name of the agent's bundle, in this package and in the bucket of the stack. */
export const AGENT_KEY = 'agent.mjs';

/** These are among the smallest nodes. The types of the other experiments have little memory for dnf, and are throttled. */
export const NODE_TYPES: readonly string[] = ['m6i.large', 'm5.large', 'c6i.large', 'c5.large'];

/** What such a node installs, as far as the image lacks it. */
export const NODE_PACKAGES: readonly string[] = [
  ...['docker', 'iptables-nft', 'nodejs24', 'python3.12', 'python3.12-devel'],
  ...['git-core', 'gcc', 'gcc-c++', 'make', 'mesa-libGL', 'glib2', 'libSM', 'libXext'],
];

/** Such a node has a user for each of 32 tasks, and a spare one. */
const TASK_USERS = 33;

/**
 * Returns lines of Bash that need the variable `bucket`. They set `agent` to the time at which the agent has logged its
 * start, or else to the step that has failed. The agent has no cluster to join, so it is ended at once.
 */
export const agentSteps = (region: string): readonly string[] => [
  'start_agent() {',
  // Only Amazon Linux is changed, and not the machine of an emulator.
  '  if [ -e /etc/amazon-linux-release ]; then',
  '    agent="install the packages"',
  `    dnf install -yq --allowerasing ${NODE_PACKAGES.join(' ')} || return`,
  '    agent="start Docker"',
  '    systemctl enable --now docker || return',
  `    for n in $(seq 70000 ${70_000 + TASK_USERS - 1}); do`,
  '      groupadd --gid $n synkti-$n && useradd --system --no-create-home --uid $n --gid $n synkti-$n',
  '    done',
  '  fi',
  '  agent="download the agent"',
  `  cd "$(mktemp -d)" && aws s3 cp --only-show-errors --region ${region} "s3://$bucket/${AGENT_KEY}" . || return`,
  '  agent="run the agent"',
  '  node=$(command -v node-24 || command -v node) || return',
  `  SYNKTI_STATE_DIR=$PWD SYNKTI_KEEP_INSTANCE=1 "$node" --max-semi-space-size=1 --no-opt --expose-gc ${AGENT_KEY} >log 2>&1 &`,
  '  until grep -qs agent-started log; do kill -0 $! || return; sleep 0.1; done',
  '  agent=$(date +%s%3N)',
  '  kill -9 $!',
  '}',
  'start_agent',
];
