import type { AgentAsset } from '../bundles.ts';
import { type BoundFiles, quote } from '../files.ts';
import type { Machine, ProxyOptions } from '../machine.ts';
import type { CompileCache } from './compile-cache.ts';
import { REDIRECT_PACKAGES, REDIRECT_SETTINGS } from './credentials-redirect.ts';
import type { BootImage, ImageVolume } from './image-volume.ts';
import { createTaskUsers, type TaskUsers, taskPackages, taskSettings } from './task-users.ts';

export interface NodeSetup extends FirstSteps {
  readonly agent: AgentAsset;
  readonly region: string;
  readonly needsDocker: boolean;
  /** Whether any of the instance types has a GPU. */
  readonly hasGpus: boolean;
  readonly maxTaskDiskGiB: number | undefined;
  /** Whether a workload has a role of its own. */
  readonly hasRoles: boolean;
  /** Undefined if tasks cannot be processes. */
  readonly taskUsers: TaskUsers | undefined;
  readonly files: readonly NodeFiles[];
  readonly images: readonly BootImage[];
  /** Undefined: all images are on the root volume. */
  readonly imageVolume: ImageVolume | undefined;
  readonly compileCaches: readonly CompileCache[];
  /** Maximum time to stop the agent, in seconds. */
  readonly stopSeconds: number;
  /** Keep a node that cannot boot or whose agent crashes repeatedly. */
  readonly keepBrokenNodes: boolean;
  /** Name of the function that launches nodes if EC2 denies that to the nodes. */
  readonly interruptionFunction: string;
  /** It is undefined if it is unknown. */
  readonly deregistrationDelayMs: number | undefined;
}

export interface NodeFiles {
  /** Folder on the node. */
  readonly folder: string;
  readonly source: BoundFiles;
}

type FirstSteps = Partial<Pick<Machine, 'proxy' | 'bootCommands'>>;

/** Environment variables of the user data and of the services that download or call AWS. Boot commands can add more. */
const PROXY_FILE = '/etc/synkti/proxy.env';
const COMMANDS_FILE = '/etc/synkti/boot-commands';
/** These may already run when the user data starts. */
const OTHER_SERVICES = 'containerd docker amazon-ssm-agent';
const READ_PROXY = `set -a; . ${PROXY_FILE}; set +a`;

/**
 * Returns the boot script. It installs Node.js and the agent, and downloads the files and images of the workloads. The
 * agent starts first and reports the progress. It joins the cluster when the file `PREPARED` exists, so a node joins
 * only when it can start its workloads. If a step fails, the node powers off, and the launch template turns this into a
 * termination. That needs no permission and no network.
 */
export function nodeUserData(setup: NodeSetup): string {
  return [
    '#!/bin/bash',
    // A change of the limit must replace the nodes. Those of a cluster of a fixed size would otherwise never get the room.
    ...(setup.maxTaskDiskGiB === undefined ? [] : [`# maxTaskDisk: ${setup.maxTaskDiskGiB} GiB`]),
    'set -Eeuo pipefail',
    ...reportFailures(setup),
    'retry() { local s; for s in 3 6 9 12; do "$@" && return; sleep $s; done; "$@"; }',
    ...firstCommands(setup),
    // On a cold volume, the AWS CLI needs seconds to start. If it fails here, or dnf has yet to install it, it runs again later.
    'install -d /opt/synkti',
    `${downloadAgent(setup)} 2>/dev/null & download=$!`,
    ...installPackages(setup),
    ...installAgent(setup),
    ...file('/etc/systemd/system/synkti-terminate.service', terminateUnit),
    ...file('/etc/systemd/system/synkti.service', agentUnit(setup)),
    'systemctl daemon-reload',
    'systemctl enable --now synkti.service',
    ...setup.files.flatMap(({ folder, source }) => [
      `install -d -m 755 ${quote(folder)}`,
      ...source.fetch(setup.region, folder),
    ]),
    ...setup.compileCaches.flatMap(({ load }) => load),
    ...pullImages(setup),
    ...(setup.imageVolume?.save ?? []),
    `touch ${PREPARED}`,
    ...setup.compileCaches.flatMap(({ save }) => save),
  ].join('\n');
}

/**
 * Writes the reason of a failed boot to the console, which EC2 keeps for an hour after the node ends. A deployment and
 * `synkti status` find it by its first words: see core/text/boot-report.ts.
 */
const reportFailures = ({ keepBrokenNodes }: NodeSetup): readonly string[] => [
  'fail() {',
  '  trap - ERR',
  '  echo "synkti: This node cannot boot: $1" | tee /dev/console >&2 || true',
  ...(keepBrokenNodes ? [] : ['  systemctl poweroff']),
  '  exit 1',
  '}',
  // Inside `retry`, the failed command is "$@".
  `trap 'fail "\${BASH_COMMAND/\\"\\$@\\"/$*} failed"' ERR`,
];

/** The agent waits for this file. It also exists after a reboot, when this script does not run again. */
const PREPARED = '/opt/synkti/prepared';

function pullImages({ images, region }: NodeSetup): readonly string[] {
  const registries = [...new Set(images.flatMap(({ registry }) => registry ?? []))];
  // A password is valid only in the Region of its registry, whose name can be a token at synth.
  const ofRegistry = `local region=${region}; if [[ $1 =~ ecr(-fips)?\\.([a-z0-9-]+)\\. ]]; then region=\${BASH_REMATCH[2]}; fi`;
  const login = `${ofRegistry}; aws ecr get-login-password --region $region | docker login --username AWS --password-stdin "$1"`;
  return [
    ...(registries.length === 0 ? [] : [`login() { ${login}; }`]),
    ...registries.map((registry) => `retry login ${registry}`),
    // If this fails, the agent pulls a public image again and reports the error.
    ...images.map(
      ({ image, registry }) => `retry docker pull --quiet ${quote(image)}${registry === undefined ? ' || true' : ''}`,
    ),
  ];
}

/**
 * Amazon Linux comes with minimal variants of some packages, such as curl, which dnf replaces only with `--allowerasing`.
 * Its last error names a package that does not exist.
 *
 * @see https://docs.aws.amazon.com/linux/al2023/ug/curl-minimal.html
 */
const INSTALL_WITH_SYSTEM_PACKAGES = `e=$(retry dnf install -yq --allowerasing $packages 2>&1) || fail "dnf: \${e##*Error: }"`;

/**
 * A custom image can contain Node.js. Amazon Linux installs it from its repositories, which are S3 buckets. The agent stays
 * with version 24, because that is the newest one that Amazon Linux 2023 documents, and a missing package fails each boot.
 *
 * @see https://docs.aws.amazon.com/linux/al2023/ug/nodejs.html
 */
const installPackages = (setup: NodeSetup): readonly string[] => [
  'packages="" names=""',
  'need() { command -v $1 >/dev/null || { packages+=" $2" names+=", $3"; }; }',
  'need aws awscli-2 "AWS CLI"',
  ...(setup.needsDocker ? ['need dockerd docker Docker'] : []),
  ...(setup.files.some(({ source }) => source.needsUnzip) ? ['need unzip unzip unzip'] : []),
  ...(setup.taskUsers === undefined ? [] : taskPackages(setup.taskUsers)),
  ...(setup.hasRoles ? REDIRECT_PACKAGES : []),
  'if command -v node-24 >/dev/null; then node=node-24',
  `elif node -e '${NEW_ENOUGH}' 2>/dev/null; then node=node`,
  'else node=node-24; need $node nodejs24 "Node.js 24 or later"; fi',
  'if [ -n "$packages" ]; then',
  // biome-ignore lint/suspicious/noTemplateCurlyInString: shell
  '  command -v dnf >/dev/null || fail "The machine image needs these programs, or dnf to install them: ${names:2}"',
  setup.taskUsers?.systemPackages?.length ? INSTALL_WITH_SYSTEM_PACKAGES : '  retry dnf install -y -q $packages',
  'fi',
  'ln -sf "$(command -v "$node")" /usr/local/bin/synkti-node',
  ...(setup.imageVolume?.mount ?? []),
  ...(setup.needsDocker ? ['systemctl enable --now docker'] : []),
];

/** Exits with 0 for Node.js 24 or later. */
const NEW_ENOUGH = 'process.exit(parseInt(process.versions.node) >= 24 ? 0 : 1)';

const downloadAgent = ({ region, agent }: NodeSetup): string =>
  `aws s3 cp --only-show-errors --region ${region} ${agent.url} /opt/synkti/agent.mjs`;

const installAgent = (setup: NodeSetup): readonly string[] => [
  `wait $download || retry ${downloadAgent(setup)}`,
  `echo '${setup.agent.sha256}  /opt/synkti/agent.mjs' | sha256sum --check --quiet`,
  'id synkti &>/dev/null || useradd -r -M -s /sbin/nologin synkti',
  ...(setup.needsDocker ? ['usermod -aG docker synkti'] : []),
  ...(setup.taskUsers === undefined ? [] : createTaskUsers(setup.taskUsers)),
];

/**
 * CUDA loads the module `nvidia-uvm` and creates the device files with a setuid program, which `NoNewPrivileges` disables
 * for all that the agent starts. So this runs as root (`+`), also after a reboot. It also reads the driver's libraries from
 * the cold volume. A node without a GPU or without these programs must still start (`-`), within systemd's 90 s.
 */
const PREPARE_GPUS = "ExecStartPre=-+/bin/timeout 80 sh -c 'nvidia-modprobe -u -c 0;nvidia-smi -L'";

/** Restarts after two seconds. After the fifth failure in five minutes, the node terminates. */
const agentUnit = (setup: NodeSetup): readonly string[] => [
  '[Unit]',
  'Description=Synkti agent',
  `After=network-online.target${setup.needsDocker ? ' docker.service' : ''}`,
  'Wants=network-online.target',
  'StartLimitIntervalSec=300',
  'StartLimitBurst=5',
  ...(setup.keepBrokenNodes ? [] : ['OnFailure=synkti-terminate.service']),
  '[Service]',
  'User=synkti',
  ...(setup.hasGpus ? [PREPARE_GPUS] : []),
  // The flags trade speed for memory. The agent uses `gc` to collect its garbage while it is idle (agent/main.ts).
  'ExecStart=/usr/local/bin/synkti-node --max-semi-space-size=1 --no-opt --expose-gc /opt/synkti/agent.mjs',
  // V8 needs 12 MB to compile the agent, in blocks of 32 KiB. glibc always returns blocks from this size on to the system,
  // and smaller ones only by chance. The agent hides the variable from workloads (agent/main.ts).
  'Environment=MALLOC_MMAP_THRESHOLD_=32768',
  // The agent writes to its standard error only why it cannot run. Its user may not open the console.
  'StandardError=journal+console',
  'StateDirectory=synkti',
  'Environment=SYNKTI_STATE_DIR=/var/lib/synkti',
  `Environment=SYNKTI_PREPARED_FILE=${PREPARED}`,
  `Environment=SYNKTI_INTERRUPTION_FUNCTION=${setup.interruptionFunction}`,
  ...(setup.deregistrationDelayMs === undefined
    ? []
    : [`Environment=SYNKTI_DEREGISTRATION_DELAY_MS=${setup.deregistrationDelayMs}`]),
  ...(setup.keepBrokenNodes ? ['Environment=SYNKTI_KEEP_INSTANCE=1'] : []),
  'Restart=on-failure',
  // From version 254 on, systemd otherwise runs `OnFailure` before each restart. Older versions ignore the setting.
  'RestartMode=direct',
  // EC2 denied the termination to the agent, so the node powers off (core/node/port.ts).
  'RestartPreventExitStatus=77',
  'RestartSec=2',
  `TimeoutStopSec=${setup.stopSeconds}`,
  // Only the agent gets SIGTERM. By default, process workloads would get it too, and stop before the node has drained.
  'KillMode=mixed',
  // If a task needs too much memory, the kernel ends one of its processes. The agent must continue.
  'OOMPolicy=continue',
  'AmbientCapabilities=CAP_NET_BIND_SERVICE',
  ...(setup.taskUsers === undefined ? [] : taskSettings(setup.taskUsers)),
  ...(setup.hasRoles ? REDIRECT_SETTINGS : []),
  'NoNewPrivileges=yes',
  'ProtectSystem=full',
  'LimitNOFILE=65536',
  '[Install]',
  'WantedBy=multi-user.target',
];

const terminateUnit: readonly string[] = [
  '[Service]',
  'Type=oneshot',
  // The last line of the agent. systemd turns `$$` into `$`.
  `ExecStartPre=-/bin/sh -c 'echo "synkti: The agent failed: $$(journalctl -o cat -n 1 _SYSTEMD_UNIT=synkti.service)" >/dev/console'`,
  'ExecStart=/usr/bin/systemctl poweroff',
];

/** The start of the user data: the proxy, and then the user's own commands. Both come before the first download. */
function firstCommands({ proxy, bootCommands = [] }: FirstSteps): readonly string[] {
  if (proxy === undefined && bootCommands.length === 0) return [];
  return [
    'install -d -m 700 /etc/synkti',
    ...(proxy === undefined ? [] : writeProxy(proxy)),
    ...(bootCommands.length === 0 ? [] : runCommands(bootCommands)),
    ...(proxy === undefined ? [] : applyProxy),
  ];
}

/** Some programs read only the lowercase names. Plain HTTP stays direct, and so does the instance metadata service. */
function writeProxy({ url, noProxy = [] }: ProxyOptions): readonly string[] {
  const direct = ['localhost', '127.0.0.1', ...noProxy].join(',');
  const variables = { HTTPS_PROXY: url, https_proxy: url, NO_PROXY: direct, no_proxy: direct };
  const lines = Object.entries(variables).map(([name, value]) => `${name}=${quote(value)}`);
  return [...file(PROXY_FILE, lines), READ_PROXY];
}

const applyProxy: readonly string[] = [
  READ_PROXY,
  `for unit in synkti ${OTHER_SERVICES}; do`,
  '  install -d -m 755 /etc/systemd/system/$unit.service.d',
  `  printf '[Service]\\nEnvironmentFile=${PROXY_FILE}\\n' > /etc/systemd/system/$unit.service.d/synkti-proxy.conf`,
  'done',
  'systemctl daemon-reload',
  // An AMI need not have these services.
  `for unit in ${OTHER_SERVICES}; do systemctl try-restart $unit 2>/dev/null || true; done`,
];

/** The commands have their own shell, so that `exit`, `cd`, and `set` do not affect the rest of the user data. */
const runCommands = (commands: readonly string[]): readonly string[] => [
  ...file(COMMANDS_FILE, [
    'set -Eeo pipefail',
    // Records the whole line as it is written. `BASH_COMMAND` has only the end of a pipeline.
    `trap 'mapfile -t lines < ${COMMANDS_FILE}; echo "\${lines[LINENO - 1]}" > ${COMMANDS_FILE}.failed' ERR`,
    ...commands,
  ]),
  `"$BASH" ${COMMANDS_FILE} </dev/null || fail "machine.bootCommands failed with exit code $?: $(cat ${COMMANDS_FILE}.failed 2>/dev/null)"`,
];

/** Returns the commands that write a file. The shell expands nothing in its lines. */
function file(path: string, lines: readonly string[]): readonly string[] {
  const taken = new Set(lines.flatMap((line) => line.split('\n')));
  let end = 'EOF';
  while (taken.has(end)) end += '_';
  return [`cat > ${path} <<'${end}'`, ...lines, end];
}
