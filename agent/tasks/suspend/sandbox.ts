/**
 * The namespaces in which a task with `suspend` runs. They make each node look the same to it: the same paths, the same
 * process IDs, and clocks that continue. Every folder in which programs keep files is one of the task's own.
 *
 *     unshare              outside the PID namespace, as root. The agent enters the namespaces through this process.
 *       cat                the namespace's first process. It reads a pipe from the agent, so all ends with the agent.
 *         sh               the root of the image. It writes down the exit code, which CRIU does not pass on.
 *           the program
 *
 * Privileged commands run only before the task has a process, or outside its PID namespace, where it cannot see them.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, realpathSync } from 'node:fs';
import { uptime } from 'node:os';
import type { Clocks } from '@synkti/core/tasks/suspend/facts';
import { SECOND_MS } from '@synkti/core/units';
import { userOptions } from '../../drivers/privileges.ts';
import { hasExited, processIds, processStat, sendSignal } from '../../drivers/process-group.ts';
import { firstError, MAX_ERROR_TEXT, SYSTEM_ENVIRONMENT } from './command.ts';

/** Where the task sees its home. */
export const VISIBLE_HOME = '/srv/task';
/** Where the bundle of CRIU is mounted. */
export const VISIBLE_CRIU = '/srv/criu';
/**
 * The ID of the image's root process. CRIU needs low IDs for itself during a restore, and Linux never reuses those below
 * 300. The process before it is the one that starts it.
 */
export const ROOT_PID = 401;

/** What a sandbox is made of, with the paths that the agent sees. */
export interface SandboxConfig {
  /** The folder with the task's folders (files.ts). Only the agent can change its entries. */
  readonly home: string;
  /** The task's user, or null if it runs as the agent's user. */
  readonly user: number | null;
  /** The cached folder for each of the task's data URLs. */
  readonly data: readonly string[];
  /** The folder with the bundle of CRIU, or null for the CRIU of the machine. */
  readonly bundle: string | null;
  readonly logPath: string;
  /** The memory that the task has requested. */
  readonly memoryMiB?: number;
  /** Receives notes for the user. */
  readonly note?: (text: string) => void;
}

/** By their numbers, because the names need a recent libcap-ng. */
export const CAPABILITY = { ptrace: 'cap_19', checkpointRestore: 'cap_40' } as const;
type Capability = (typeof CAPABILITY)[keyof typeof CAPABILITY];

/**
 * The arguments are the home, the bundle, the data folders, `--`, and the command that replaces this shell. In a
 * rehearsal, the folders can be below /srv, so the script reaches them through a descriptor of the covered folder.
 */
const SET_UP_SCRIPT = `set -e
exec 9</srv
bind() {
  source=$1; shift
  case $source in /srv/*) source=/proc/self/fd/9/\${source#/srv/};; esac
  mount --no-canonicalize --bind "$source" "$@"
}
mount -t tmpfs -o mode=755,size=64k none /srv
mkdir ${VISIBLE_HOME} ${VISIBLE_CRIU}
bind "$1" ${VISIBLE_HOME}
[ -z "$2" ] || bind "$2" ${VISIBLE_CRIU} -o ro
shift 2
cd ${VISIBLE_HOME}
n=0
while [ "$1" != -- ]; do bind "$1" ${VISIBLE_HOME}/data/$n -o ro; n=$((n + 1)); shift; done
shift
for name in passwd group; do [ ! -e node/$name ] || mount --bind node/$name /etc/$name; done
mount --bind shm /dev/shm
mount --bind var-tmp /var/tmp
mount --bind tmp /tmp
cd /
exec "$@" 9<&-`;

/** Because it ignores SIGCHLD, Linux reaps the processes that lose their parent. */
const FIRST_PROCESS = ['env', '--ignore-signal=CHLD', 'cat'];

export class Sandbox {
  readonly #place: SandboxConfig;
  readonly #unshare: ChildProcess;
  readonly #offsets: Clocks;
  readonly #closed: Promise<unknown>;
  #firstPid = 0;

  private constructor(config: SandboxConfig, clocks: Clocks | null) {
    const now = machineClocks();
    // Both readings are rounded down, so the extra second keeps a clock from going back.
    const offsetOf = (name: keyof Clocks): number => (clocks === null ? 0 : clocks[name] + 1 - now[name]);
    this.#place = config;
    this.#offsets = { monotonic: offsetOf('monotonic'), boottime: offsetOf('boottime') };
    const { monotonic, boottime } = this.#offsets;
    const [program = '', ...args] = [
      // mount(8) refuses other users, whatever their capabilities.
      ...(process.getuid?.() === 0 ? [] : ['setpriv', '--reuid=0', '--']),
      ...['unshare', '--pid', '--fork', '--mount-proc', '--ipc', '--time'],
      ...[`--monotonic=${monotonic}`, `--boottime=${boottime}`],
      ...[
        'sh',
        '-c',
        SET_UP_SCRIPT,
        'sh',
        ...[config.home, config.bundle ?? '', ...config.data].map(withoutLinks),
        '--',
      ],
      ...asTask(config.user, FIRST_PROCESS),
    ];
    this.#unshare = spawn(program, args, { cwd: '/', env: SYSTEM_ENVIRONMENT, detached: true });
    this.#closed = once(this.#unshare, 'exit').catch(() => {});
  }

  /**
   * Creates the namespaces and mounts of a task, and resolves once their first process runs.
   *
   * @param clocks the times at which the clocks continue, or null for those of the machine
   */
  static async open(config: SandboxConfig, clocks: Clocks | null): Promise<Sandbox> {
    const sandbox = new Sandbox(config, clocks);
    const unshare = sandbox.#unshare;
    let errors = '';
    await new Promise((resolve, reject) => {
      const fail = (reason: string): void => reject(new Error(`cannot create the task's namespaces: ${reason}`));
      unshare.on('error', ({ message }) => fail(message));
      unshare.on('close', () => fail(firstError(errors) ?? 'unshare has ended'));
      unshare.stderr?.on('data', (text) => {
        if (errors.length < MAX_ERROR_TEXT) errors += text;
      });
      // The line comes back once `cat` runs.
      unshare.stdout?.once('data', resolve);
      unshare.stdin?.on('error', () => {}).write('\n');
    });
    sandbox.#firstPid = childrenOf(unshare.pid ?? 0)[0] ?? 0;
    if (sandbox.#firstPid === 0) throw new Error("the task's namespaces have ended at once");
    return sandbox;
  }

  /** The machine's ID of the namespace's first process. */
  get firstPid(): number {
    return this.#firstPid;
  }

  /** Returns the machine's IDs of the processes whose parent has exited. The image's root is one of them. */
  topProcesses(): number[] {
    return childrenOf(this.#firstPid);
  }

  /** The task's clocks at this moment. */
  clocks(): Clocks {
    const [now, offsets] = [machineClocks(), this.#offsets];
    return { monotonic: now.monotonic + offsets.monotonic, boottime: now.boottime + offsets.boottime };
  }

  /**
   * Wraps a shell script so that it runs as the task's user. Only the commands that it starts are in the PID namespace,
   * so no process there ever has more than the given capabilities.
   */
  enter(script: string, args: readonly string[], capabilities: readonly Capability[]): string[] {
    if (this.#hasEnded) throw new Error("the task's processes have ended");
    // The task can take over the namespace's first process, and move it into namespaces of its own making.
    const files = `/proc/${this.#unshare.pid}/ns`;
    return [
      ...['nsenter', '--no-fork', `--mount=${files}/mnt`, `--ipc=${files}/ipc`],
      ...[`--pid=${files}/pid_for_children`, `--time=${files}/time_for_children`],
      // A shell can replace itself with its last command, which would then stay outside.
      ...asTask(this.#place.user, ['sh', '-c', `set -e\n${script}\nexit 0`, 'sh', ...args], capabilities),
    ];
  }

  /** Kills all processes, and resolves when they have ended. */
  async close(): Promise<void> {
    if (!this.#hasEnded) sendSignal(this.#firstPid, 'SIGKILL', false);
    await this.#closed;
  }

  get #hasEnded(): boolean {
    return this.#unshare.exitCode !== null || this.#unshare.signalCode !== null;
  }
}

/** Wraps a command so that it has the task's user, and none of the agent's capabilities but the given ones. */
export function asTask(
  user: number | null,
  command: readonly string[],
  capabilities: readonly Capability[] = [],
): string[] {
  // With this capability, CRIU could dump files in a rehearsal that it cannot dump on a real node.
  if (user === null) return ['setpriv', '--bounding-set=-dac_read_search', '--', ...command];
  const kept = ['-all', ...capabilities.map((name) => `+${name}`)].join(',');
  return [
    'setpriv',
    ...userOptions(user),
    `--inh-caps=${kept}`,
    `--ambient-caps=${kept}`,
    '--no-new-privs',
    '--',
    ...command,
  ];
}

/** Resolves the links in a path. A missing folder is left to mount(8), whose error names it. */
const withoutLinks = (path: string): string => (existsSync(path) ? realpathSync(path) : path);

const childrenOf = (parent: number): number[] =>
  (processIds() ?? []).filter((pid) => {
    const stat = processStat(pid);
    return stat?.parent === parent && !hasExited(stat);
  });

const machineClocks = (): Clocks => ({
  monotonic: Math.floor(Number(process.hrtime.bigint() / 1_000_000n) / SECOND_MS),
  boottime: Math.floor(uptime()),
});
