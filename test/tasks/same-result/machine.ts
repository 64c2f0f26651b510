/**
 * The machines on which programs are compared. Each runs a plain shell, or one node after the other.
 *
 * A simple machine needs nothing: everything runs as the current user in a temporary folder. A faithful one needs root.
 * Its agent has the user and the capabilities that systemd gives it, and a task has a user of its own. Each of its nodes
 * gets a new XFS with reflinks at the same path and with the same device number, as on EC2. All mounts are in a
 * namespace of the node, so they end with it.
 */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, mkdirSync, readFileSync, rmSync, truncateSync, utimesSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { sendSignal } from '@synkti/agent/drivers/process-group';
import { BUCKET, type Bucket, newRoot } from '@synkti/agent/test/tasks/world';
import { eventually } from '@synkti/agent/test/wait';
import { COMPARED_PROGRAMS, CRIU, MKFS_XFS } from '@synkti/testing/programs';
import { build } from 'esbuild';
import { SUSPEND_CAPABILITIES, TASK_CAPABILITIES } from '../../../lib/node/task-users.ts';
import type { AgentConfig, LogLine } from './agent.ts';

/** With `SYNKTI_TEST_DISK=ext4`, nodes have no reflinks, like many laptops. */
const [MKFS = '', ...MKFS_FLAGS] =
  process.env.SYNKTI_TEST_DISK === 'ext4' ? ['mkfs.ext4', '-F'] : [MKFS_XFS ?? 'mkfs.xfs', '-f', '-m', 'reflink=1'];

const run = promisify(execFile);

export interface Node {
  /** The agent's state folder, as the test sees it. */
  readonly stateDir: string;
  /** The agent's log. @throws if the agent has crashed */
  log(): readonly LogLine[];
  interrupt(): void;
  close(): Promise<void>;
}

const AGENT_USER = 69_999;
/** When the user has last changed the files of a program. */
const EDITED = new Date('2020-01-01');
const DISK_BYTES = 4 * 2 ** 30;
/** Each node has its own temporary folders, so what it needs from the test is mounted below /mnt. */
const MOUNT_SCRIPT = `set -e
mount -t tmpfs -o mode=755 none /mnt
cd /mnt
mkdir machine programs criu state
mount --bind "$1" machine
mount --bind "$2" programs
mount --bind "$3" criu
if [ -n "$4" ]; then mount "$4" state; chown ${AGENT_USER}:${AGENT_USER} state; chmod 711 state; fi
for name in passwd group; do mount --bind machine/$name /etc/$name; done
for folder in /tmp /var/tmp /dev/shm; do mount -t tmpfs none $folder; done
cd "$5"
shift 5
exec env -u PWD -u OLDPWD "$@"`;

let bundling: Promise<string> | undefined;
let suspension: AgentConfig['suspension'];
let machineCount = 0;

/** The agent's user may be unable to read the checkout, so it gets one file. */
async function bundleAgent(): Promise<string> {
  const { outputFiles } = await build({
    entryPoints: [join(import.meta.dirname, 'agent.ts')],
    ...({ write: false, bundle: true, platform: 'node', format: 'esm', logLevel: 'error' } as const),
    mainFields: ['module', 'main'],
    banner: { js: "import{createRequire as __cr}from'node:module';const require=__cr(import.meta.url);" },
  });
  return outputFiles[0]?.text ?? '';
}

export class Machine {
  readonly isFaithful: boolean;
  readonly #root = newRoot();
  /** A node ends all processes of a task's user, so no other test may have the same. */
  readonly #user = 1_000_000_000 + (process.pid % 1_000_000) * 1_000 + (machineCount++ % 1_000);
  readonly #nodes: Node[] = [];
  readonly #shells: ChildProcess[] = [];
  #device: string | null = null;

  constructor(isFaithful: boolean) {
    this.isFaithful = isFaithful;
    if (!isFaithful) return;
    chmodSync(this.#root, 0o755);
    const user = this.#user;
    const lines = { passwd: `synkti-${user}:x:${user}:${user}::/:/sbin/nologin`, group: `synkti-${user}:x:${user}:` };
    for (const [name, line] of Object.entries(lines)) {
      writeFileSync(join(this.#root, name), `${readFileSync(`/etc/${name}`, 'utf8').trimEnd()}\n${line}\n`);
    }
  }

  /** Writes a user's files into a new folder, and returns its path. */
  write(name: string, files: Readonly<Record<string, string>>): string {
    const folder = join(this.#root, name);
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(folder, path)), { recursive: true });
      writeFileSync(join(folder, path), text, { mode: text.startsWith('#!') ? 0o755 : 0o644 });
      utimesSync(join(folder, path), EDITED, EDITED);
    }
    return folder;
  }

  /** Runs a command without Synkti in a new folder with these files. Its standard output and error are a pipe. */
  async runPlainly(command: readonly string[], files: Readonly<Record<string, string>>) {
    const folder = this.write('plain', files);
    mkdirSync(join(folder, 'out'));
    if (this.isFaithful) await run('chown', ['-R', `${this.#user}:${this.#user}`, folder]);
    const words = ['bash', '-c', 'set -o pipefail; "$@" 2>&1 | cat', 'bash', ...command];
    const home = join(this.#visibleRoot, 'plain');
    const [program = '', ...args] = this.#asUser(this.#user, home, words);
    const name = `synkti-${this.#user}`;
    const env = { ...this.#environment, HOME: home, USER: name, LOGNAME: name, SHELL: '/bin/sh' };
    const shell = spawn(program, args, { cwd: folder, env, detached: true, stdio: ['ignore', 'pipe', 'inherit'] });
    this.#shells.push(shell);
    const [log, [exitCode]] = await Promise.all([shell.stdout.setEncoding('utf8').toArray(), once(shell, 'close')]);
    return { exitCode: exitCode as number | null, log: log.join(''), outputFolder: join(folder, 'out') };
  }

  /** The previous node must be closed. @param variables what the agent gets besides the machine's variables */
  async startNode(bucket: Bucket, suspends: boolean, variables: NodeJS.ProcessEnv = {}): Promise<Node> {
    bundling ??= bundleAgent();
    writeFileSync(join(this.#root, 'agent.mjs'), await bundling);
    const stateDir = await this.#newDisk();
    const config: AgentConfig = {
      id: `i-${this.#nodes.length}`,
      endpoint: bucket.endpoint.url,
      bucket: BUCKET,
      stateDir,
      taskUsers: this.isFaithful ? [this.#user] : [],
      criuFolder: suspends ? '/mnt/criu' : undefined,
      suspension: suspends ? suspension : undefined,
    };
    const names = `${TASK_CAPABILITIES} ${SUSPEND_CAPABILITIES}`.toLowerCase();
    const capabilities = names.replaceAll('cap_', '+').replaceAll(' ', ',');
    const privileges = ['--no-new-privs', `--inh-caps=${capabilities}`, `--ambient-caps=${capabilities}`];
    const words = [process.execPath, '--no-warnings', join(this.#visibleRoot, 'agent.mjs'), JSON.stringify(config)];
    const [program = '', ...args] = this.#asUser(AGENT_USER, '/', words, privileges);
    const env = { ...this.#environment, ...variables };
    const child = spawn(program, args, { cwd: '/', env, stdio: ['ignore', 'inherit', 'inherit', 'ipc'] });
    const exited = once(child, 'exit');
    const lines: LogLine[] = [];
    child.on('message', (line: LogLine) => {
      lines.push(line);
      if (line.code === 'criu-works') suspension = line.fields as unknown as typeof suspension;
    });
    const node: Node = {
      stateDir: this.isFaithful ? `/proc/${child.pid}/root${stateDir}` : stateDir,
      log() {
        if (child.signalCode !== null || (child.exitCode ?? 0) !== 0) throw new Error('The agent has crashed.');
        return lines;
      },
      interrupt: () => void child.send('interrupt'),
      async close() {
        if (child.connected) child.disconnect();
        await exited;
      },
    };
    this.#nodes.push(node);
    return node;
  }

  async close(): Promise<void> {
    for (const { pid, exitCode } of this.#shells) if (pid && exitCode === null) sendSignal(pid, 'SIGKILL', true);
    for (const node of this.#nodes) await node.close();
    if (this.#device !== null) await run('losetup', ['--detach', this.#device]);
    rmSync(this.#root, { recursive: true, force: true });
  }

  /** Returns the path of an empty state folder. */
  async #newDisk(): Promise<string> {
    const path = join(this.#root, 'disk');
    if (!this.isFaithful) {
      rmSync(path, { recursive: true, force: true });
      mkdirSync(path);
      return path;
    }
    if (this.#device === null) {
      writeFileSync(path, '');
      truncateSync(path, DISK_BYTES);
      this.#device = (await run('losetup', ['--find', '--show', path])).stdout.trim();
    }
    // The device is busy until Linux has removed the namespace of the previous node.
    const format = () => run(MKFS, ['-q', ...MKFS_FLAGS, this.#device ?? '']).then(() => '', String);
    const problem = await eventually(format, (text) => !/busy|mounted/.test(text));
    if (problem !== '') throw new Error(problem);
    return '/mnt/state';
  }

  #asUser(user: number, cwd: string, command: readonly string[], options: readonly string[] = []): readonly string[] {
    if (!this.isFaithful) return command;
    const setpriv = ['setpriv', `--reuid=${user}`, `--regid=${user}`, '--clear-groups', ...options];
    if (COMPARED_PROGRAMS === null || CRIU === null) throw new Error('This test needs root and SYNKTI_TEST_CRIU.');
    const mounts = [this.#root, COMPARED_PROGRAMS, CRIU, this.#device ?? ''];
    return ['unshare', '--mount', 'sh', '-c', MOUNT_SCRIPT, 'sh', ...mounts, cwd, ...setpriv, ...command];
  }

  get #visibleRoot(): string {
    return this.isFaithful ? '/mnt/machine' : this.#root;
  }

  get #environment(): NodeJS.ProcessEnv {
    if (!this.isFaithful) return { PATH: `${dirname(process.execPath)}:${process.env.PATH}` };
    return {
      PATH: '/mnt/programs/node20/node_modules/node/bin:/usr/local/bin:/usr/bin:/bin',
      PYTHONPATH: '/mnt/programs/python',
      HOME: '/mnt/state',
    };
  }
}
