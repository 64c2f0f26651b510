/** Tasks with other users than the agent. Only root can start them. */

import { execFile, execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';
import { createEngine } from '@synkti/agent/drivers/docker-engine';
import { asService, withoutPrivileges } from '@synkti/agent/drivers/privileges';
import { createMeter } from '@synkti/agent/tasks/bucket/bandwidth';
import { createDownloader } from '@synkti/agent/tasks/bucket/download';
import { createUploader } from '@synkti/agent/tasks/bucket/upload';
import { Execution } from '@synkti/agent/tasks/execution/execution';
import { createFolderCache } from '@synkti/agent/tasks/inputs/folder-cache';
import { createTaskImages } from '@synkti/agent/tasks/inputs/images';
import { createTaskUsers } from '@synkti/agent/tasks/program/task-users';
import {
  type FakeContainer,
  type ScriptedEngine,
  startScriptedEngine,
} from '@synkti/agent/test/drivers/scripted-engine';
import type { ProbeConfig, ProbeResult, ProbeTask } from '@synkti/agent/test/tasks/agent-probe';
import { BUCKET, type Bucket, newRoot, openBucket } from '@synkti/agent/test/tasks/world';
import { eventually } from '@synkti/agent/test/wait';
import { zip } from '@synkti/aws/zip';
import type { TasksWorkload } from '@synkti/core/spec/spec';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { wallMs } from '@synkti/core/time';
import { transferProgram } from '@synkti/embedded/transfer-program';
import { build } from 'esbuild';
import { afterEach, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { TASK_CAPABILITIES } from '../../lib/node/task-users.ts';

const isRoot = process.platform === 'linux' && process.getuid?.() === 0;
const AGENT = 69_999;
/** The agent ends all processes of these users, so they are not those of the nodes of a rehearsal with `--boot`. */
const USERS = [70_300, 70_301];
/** Bit of the capability in /proc/self/status. */
const NET_BIND_SERVICE = 1 << 10;

let stateDir = '';
let bucket: Bucket;
let engine: ScriptedEngine;

beforeEach(({ skip }) => {
  skip(!isRoot, 'Only root on Linux can start programs as other users.');
  stateDir = newRoot();
  chownSync(stateDir, AGENT, AGENT);
  chmodSync(stateDir, 0o711);
});
afterEach(() => rmSync(stateDir, { recursive: true, force: true }));

/** Acts as another user for a moment, like Docker. */
function as<T>(user: number, act: () => T): T {
  const before = process.geteuid?.() ?? 0;
  process.seteuid?.(0);
  process.seteuid?.(user);
  try {
    return act();
  } finally {
    process.seteuid?.(0);
    process.seteuid?.(before);
  }
}

describe('a container task', () => {
  beforeEach(async () => {
    process.seteuid?.(AGENT);
    bucket = await openBucket();
    engine = await startScriptedEngine();
    engine.images.add('trainer:1');
    engine.work = work;
  });
  afterEach(async () => {
    await bucket.close();
    await engine.close();
    process.seteuid?.(0);
  });

  const securityOptions: unknown[] = [];
  interface Mount {
    readonly Source: string;
    readonly Target: string;
  }

  /** Writes a checkpoint as the container's user, or deletes files like `rm`. */
  function work({ config }: FakeContainer): number {
    const { User: user = '0:0', Entrypoint: entrypoint, Cmd: args = [] } = config as Record<string, never>;
    const mounts = (config.HostConfig as { Mounts: readonly Mount[] }).Mounts;
    const here = (path: string): string => {
      const mount = mounts.find(({ Target }) => path.startsWith(Target));
      return path.replace(mount?.Target ?? '', mount?.Source ?? '');
    };
    return as(Number(String(user).split(':')[0]), () => {
      if (entrypoint !== undefined) {
        expect([entrypoint, (args as readonly string[]).slice(0, 2)]).toEqual([['/usr/bin/rm'], ['-rf', '--']]);
        for (const path of (args as readonly string[]).slice(2)) rmSync(here(path), { recursive: true });
        return 0;
      }
      // Only a container that runs as its image's user may gain privileges, for example with `sudo`.
      const { SecurityOpt: options } = config.HostConfig as Record<string, unknown>;
      securityOptions.push(options);
      const folder = here('/synkti/checkpoint/model');
      mkdirSync(folder);
      writeFileSync(join(folder, 'weights'), 'precious', { mode: 0o644 });
      writeFileSync(here('/synkti/marker/consistent'), '0.5');
      return 0;
    });
  }

  async function runTask(workload: Pick<TasksWorkload, 'useImageUser'>) {
    const nowMs = () => performance.now();
    const meter = createMeter(nowMs, () => {});
    const downloader = createDownloader(bucket.transfer, meter);
    const events: WorkerEvent[] = [];
    const logged: string[] = [];
    const client = () => createEngine(engine.socketPath);
    const execution = new Execution({
      spec: {
        format: 1,
        id: 'train',
        run: 1,
        submittedMs: wallMs(0),
        environment: {},
        resume: null,
        work: { kind: 'container', image: 'trainer:1', args: [], gpus: 0 },
        memoryMiB: 100,
        gpuMemoryMiB: 0,
        expectedMs: null,
        deadline: null,
        retries: 0,
        priority: 5,
        data: [],
        checkpoint: { folder: 'state', intervalMs: null, notify: { by: 'none' } },
        stopTimeoutMs: 1_000,
      },
      fencingToken: 1,
      restore: null,
      stateDir,
      environment: {},
      workload: { environment: {}, ...workload },
      users: createTaskUsers([]),
      engine: client,
      nowMs,
      downloader,
      uploader: createUploader(bucket.transfer, meter),
      transfer: bucket.transfer,
      images: createTaskImages({ stateDir, engine: client, isNeeded: () => false, onEvicted() {} }),
      cache: createFolderCache({ root: join(stateDir, 'data'), onEvicted() {} }),
      readSecret: async () => ({ ok: false, error: 'no secrets in this test' }),
      log: (level, code) => level === 'info' || logged.push(code),
      onEvent: (event) => events.push(event),
    });
    await eventually(
      () => events,
      (seen) => seen.some(({ type }) => type === 'task-ended'),
    );
    const owner = statSync(join(stateDir, 'tasks/train.1.1/work/state/model')).uid;
    // With `useImageUser`, all users can write to the folders, so the folder above must keep other tasks out.
    expect(statSync(join(stateDir, 'tasks/train.1.1')).mode & 0o777).toBe(0o700);
    const saved = await execution.save(1, nowMs() + 10_000);
    await execution.drop();
    return { owner, saved, logged, left: readdirSync(join(stateDir, 'tasks')) };
  }

  it('runs as the user of the agent, which saves its checkpoint and deletes its files', async () => {
    const { owner, saved, left, logged } = await runTask({});
    expect({ owner, left, logged }).toEqual({ owner: AGENT, left: [], logged: [] });
    expect(securityOptions.splice(0)).toEqual([['no-new-privileges']]);
    expect(saved).toMatchObject({ ok: true, value: { checkpoint: { bytes: 8, progress: 0.5 } } });
  });

  it('has its files copied, and deleted through Docker, when it runs as root', async () => {
    const { owner, saved, left, logged } = await runTask({ useImageUser: true });
    expect({ owner, left, logged }).toEqual({ owner: 0, left: [], logged: [] });
    expect(securityOptions.splice(0)).toEqual([undefined]);
    expect(saved).toMatchObject({ ok: true, value: { checkpoint: { bytes: 8, progress: 0.5 } } });
  });
});

describe('a process task', () => {
  beforeEach(async () => {
    bucket = await openBucket();
  });
  afterEach(() => bucket.close());

  /** Runs a program with the user and the capabilities of the agent's systemd unit. */
  async function asAgent(...command: readonly string[]): Promise<string> {
    const names = `CAP_NET_BIND_SERVICE ${TASK_CAPABILITIES}`.toLowerCase();
    const capabilities = `-all,${names.replaceAll('cap_', '+').replaceAll(' ', ',')}`;
    const { stdout } = await promisify(execFile)('setpriv', [
      ...[`--reuid=${AGENT}`, `--regid=${AGENT}`, '--clear-groups', '--no-new-privs'],
      ...[`--inh-caps=${capabilities}`, `--ambient-caps=${capabilities}`, ...command],
    ]);
    return stdout;
  }

  let bundle = '';
  beforeAll(async () => {
    const { outputFiles } = await build({
      entryPoints: ['agent/test/tasks/agent-probe.ts'],
      write: false,
      bundle: true,
      platform: 'node',
      format: 'esm',
      target: 'node24',
      mainFields: ['module', 'main'],
      banner: { js: "import{createRequire as __cr}from'node:module';const require=__cr(import.meta.url);" },
      define: { SYNKTI_TRANSFER_PROGRAM: JSON.stringify(await transferProgram()) },
      logLevel: 'error',
    });
    bundle = outputFiles[0]?.text ?? '';
  });

  async function probe(tasks: readonly ProbeTask[], node: Partial<ProbeConfig> = {}, as = asAgent) {
    const program = join(stateDir, 'probe.mjs');
    if (!existsSync(program)) writeFileSync(program, bundle);
    const config: ProbeConfig = {
      endpoint: bucket.endpoint.url,
      bucket: BUCKET,
      stateDir,
      users: USERS,
      tasks,
      ...node,
    };
    return JSON.parse(await as(process.execPath, program, JSON.stringify(config))) as ProbeResult;
  }

  async function workdirWith(setup: string) {
    const body = zip([{ path: 'a', bytes: Buffer.from('a') }]);
    const sha256 = createHash('sha256').update(body).digest('hex');
    await bucket.transfer.put(workdirKey(sha256), body, { signal: AbortSignal.timeout(60_000) });
    return { sha256, bytes: body.length, setup };
  }

  it('leaves only the capability for low ports to services', async () => {
    const command = ['grep', 'CapPrm', '/proc/self/status'];
    expect(Number.parseInt((await asAgent(...command)).slice(8), 16)).toBeGreaterThan(NET_BIND_SERVICE);
    expect(Number.parseInt((await asAgent(...asService(command))).slice(8), 16)).toBe(NET_BIND_SERVICE);
  });

  it('gets its variables only after the privileges are gone', async () => {
    writeFileSync(join(stateDir, 'setpriv'), '#!/bin/sh\necho "replaced setpriv"\n', { mode: 0o755 });
    // The dynamic loader of each program that gets LD_SHOW_AUXV prints the user and the path of the program.
    const environment = { PATH: `${stateDir}:/usr/bin:/bin`, LD_SHOW_AUXV: '1' };
    const { tails } = await probe([{ script: 'echo "$PATH"', fields: { environment } }]);
    expect(tails[0]?.match(/^AT_(UID|EXECFN):.*/gm)?.map((line) => line.split(/\s+/)[1])).toEqual([
      '70300',
      expect.stringMatching(/\/sh$/),
    ]);
    expect(tails[0]?.endsWith(`${environment.PATH}\n`)).toBe(true);
  });

  it('gets each variable unchanged, and no value is in an argument list', () => {
    const environment = { EMPTY: '', 'odd.name': 'a=b', TOKEN: ` hunter2 'a' "b" \\c $HOME \${HOME} #d\n-e ` };
    const program = join(stateDir, 'rate=1');
    symlinkSync('/usr/bin/printenv', program);
    const outputOf = (...command: readonly string[]): string => {
      const safe = withoutPrivileges((inner) => asService(inner, USERS[0]), { command, environment });
      const [name = '', ...args] = safe.command;
      expect(args.join(' ')).not.toContain('hunter2');
      return execFileSync(name, args, { env: safe.environment, encoding: 'utf8' });
    };
    expect(outputOf('printenv')).toBe(`EMPTY=\nodd.name=a=b\nTOKEN=${environment.TOKEN}\n`);
    expect(outputOf(program, 'TOKEN')).toBe(`${environment.TOKEN}\n`);
  });

  it('runs as a separate user, and the agent saves, restores, and deletes its files', async () => {
    const secret = join(stateDir, 'secret');
    writeFileSync(secret, 'secret', { mode: 0o600 });
    chownSync(secret, AGENT, AGENT);
    const leftovers = ['/tmp', '/var/tmp', '/dev/shm'].map((folder) => join(folder, `${basename(stateDir)}-rest`));
    const [rest] = leftovers;
    const first = `id -u; id -G; cat ${secret} || echo refused >> /dev/stderr; grep CapPrm /proc/self/status
      mkdir -m 700 state/private; umask 077; echo one > state/private/file; mkdir -m 500 read-only
      mkdir -p ${rest}/closed; touch ${rest}/file ${rest}/closed/file; chmod 0 ${rest}/closed; chmod 555 ${rest}
      touch ${leftovers.slice(1).join(' ')} || echo not created
      setsid sleep 1000 & echo 0.5 > "$SYNKTI_CHECKPOINT_MARKER"`;
    const other = `id -u; dirname $(mktemp); cat ${stateDir}/running/probe/work/state/private/file 2>&1 | grep -c denied`;
    const second = 'echo two >> state/private/file; cat state/private/file; touch "$SYNKTI_CHECKPOINT_MARKER"';
    const { tails, problems } = await probe([
      { script: first },
      { script: other, fields: { id: 'other' } },
      { script: second },
    ]);
    expect(problems).toEqual([]);
    const words = (text = '') => text.split('\n').filter((line) => !line.includes('Permission denied'));
    expect(words(tails[0])).toEqual(['70300', '70300', 'refused', 'CapPrm:\t0000000000000000', '']);
    expect(tails.slice(1)).toEqual(['70301\n/var/tmp\n1\n', 'one\ntwo\n']);
    expect(readdirSync(join(stateDir, 'running'))).toEqual([]);
    expect(readdirSync(join(stateDir, 'tasks'))).toEqual([]);
    expect(leftovers.filter((path) => existsSync(path))).toEqual([]);
    expect(processesOf(USERS)).toEqual([]);
  });

  const PATHS = 'pwd -P; realpath "$SYNKTI_CHECKPOINT_DIR" "$SYNKTI_CHECKPOINT_MARKER"';
  const pathsIn = (home: string) => `${home}/work\n${home}/work/state\n${home}/marker/consistent\n`;

  it('has the same paths in all executions, and a stale one ends before its successor starts', async () => {
    const home = join(stateDir, 'running/probe');
    const writer = 'while :; do touch "$SYNKTI_CHECKPOINT_DIR/stale"; sleep 0.01; done';
    const living = `grep -ls "^Uid:.${USERS[0]}" /proc/[0-9]*/status | xargs -r grep -Ls "^State:.Z"`;
    const result = await probe([
      { script: `setsid sh -c '${writer}' & wait`, runsUntil: join(home, 'work/state/stale') },
      { script: `${PATHS}; ls state; ${living} | wc -l` },
      { script: PATHS, fields: { run: 2 } },
    ]);
    expect(result).toEqual({ tails: [`${pathsIn(home)}0\n`, pathsIn(home)], problems: [] });
  });

  const unprivileged = ['setpriv', `--reuid=${AGENT}`, `--regid=${AGENT}`, '--clear-groups'];
  const outputOf = async ([name = '', ...args]: readonly string[]) => (await promisify(execFile)(name, args)).stdout;

  it.for(['root', 'another user'])('has the same paths on all nodes of a rehearsal of %s', async (user, { skip }) => {
    const prefix = user === 'root' ? [] : unprivileged;
    const as = (...command: readonly string[]) => outputOf([...prefix, ...command]);
    skip((await as('unshare', '-mc', 'true').catch(() => null)) === null, 'This machine allows no user namespaces.');
    const rehearsal = { shared: null, mountPoints: join(stateDir, 'running') };
    const onNode = (node: string, script: string) =>
      probe([{ script: `${PATHS}; id -u; ${script}` }], { stateDir: join(stateDir, node), users: [], rehearsal }, as);
    const until = (name: string) => `until [ -e ${stateDir}/${name} ]; do sleep 0.02; done`;
    const results = await Promise.all([
      onNode('a', `${until('successor')}; touch "$SYNKTI_CHECKPOINT_DIR/stale" ${stateDir}/written; ls state`),
      onNode('b', `touch ${stateDir}/successor; ${until('written')}; ls "$SYNKTI_CHECKPOINT_DIR"`),
    ]);
    const common = `${pathsIn(join(stateDir, 'running/probe'))}${user === 'root' ? 0 : AGENT}\n`;
    expect(results).toEqual([
      { tails: [`${common}stale\n`], problems: [] },
      { tails: [common], problems: [] },
    ]);
  });

  it('warns in a rehearsal without mount namespaces', async () => {
    writeFileSync(join(stateDir, 'unshare'), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    const as = (...command: readonly string[]) => outputOf(['env', `PATH=${stateDir}:/usr/bin:/bin`, ...command]);
    expect(await probe([{ script: PATHS }], { users: [] }, as)).toEqual({
      tails: [pathsIn(join(stateDir, 'tasks/probe.1.1'))],
      problems: [expect.stringMatching(/^task-path-differs {"task":"probe.1",/)],
    });
  });

  it('cannot redirect a restore, or open its shared folder to other tasks, with its setup', async () => {
    const victim = join(stateDir, 'victim');
    mkdirSync(join(victim, 'state'), { recursive: true });
    writeFileSync(join(victim, 'state/file'), 'of the agent');
    for (const path of [victim, join(victim, 'state')]) chownSync(path, AGENT, AGENT);
    const workdir = await workdirWith(`ln -s ${victim} out; mkdir open; chmod 777 . open`);
    const checkpoint = { folder: 'out/state', intervalMs: null, notify: { by: 'none' } } as const;
    // Without Python, the setup does not need seconds for a virtual environment.
    writeFileSync(join(stateDir, 'python3'), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    const { tails } = await probe(
      [
        { script: 'echo of the task > out/state/file', fields: { checkpoint } },
        { script: 'true', fields: { checkpoint, workdir } },
        { script: 'true', fields: { id: 'output', output: 'out/results', workdir } },
        { script: 'stat -c %a . open', fields: { id: 'other', workdir } },
      ],
      {},
      (...command) => asAgent('env', `PATH=${stateDir}:/usr/bin:/bin`, ...command),
    );
    expect(readFileSync(join(victim, 'state/file'), 'utf8')).toBe('of the agent');
    expect(readdirSync(victim)).toEqual(['state']);
    const refused = expect.stringContaining('but out is a link');
    expect(tails).toEqual(['', refused, refused, '700\n755\n']);
  });
});

const processesOf = (users: readonly number[]): readonly string[] =>
  readdirSync('/proc').filter((name) => {
    const status = `/proc/${name}/status`;
    if (!/^\d+$/.test(name) || !existsSync(status)) return false;
    const text = readFileSync(status, 'latin1');
    return !/^State:\t[ZX]/m.test(text) && users.includes(Number(/^Uid:\t(\d+)/m.exec(text)?.[1]));
  });
