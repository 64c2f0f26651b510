/** The start of the user data: the proxy, and then the user's own commands. Both come before the first download. */
import { quote } from '../files.ts';
import type { Machine, ProxyOptions } from '../machine.ts';

export type FirstSteps = Partial<Pick<Machine, 'proxy' | 'bootCommands'>>;

/** Environment variables of the user data and of the services that download or call AWS. Boot commands can add more. */
const PROXY_FILE = '/etc/synkti/proxy.env';
const COMMANDS_FILE = '/etc/synkti/boot-commands';
/** These may already run when the user data starts. */
const OTHER_SERVICES = 'containerd docker amazon-ssm-agent';
const READ_PROXY = `set -a; . ${PROXY_FILE}; set +a`;

export function firstCommands({ proxy, bootCommands = [] }: FirstSteps): readonly string[] {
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
export function file(path: string, lines: readonly string[]): readonly string[] {
  const taken = new Set(lines.flatMap((line) => line.split('\n')));
  let end = 'EOF';
  while (taken.has(end)) end += '_';
  return [`cat > ${path} <<'${end}'`, ...lines, end];
}
