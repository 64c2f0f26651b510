import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { zip } from '@synkti/aws/zip';
import { workdirKey } from '@synkti/core/tasks/queue/keys';
import type { CheckpointRef, TaskSpec } from '@synkti/core/tasks/queue/task';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { wallMs } from '@synkti/core/time';
import { createPacker } from '@synkti/jobs/submit';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { createEngine, type DockerEngine } from '../../../drivers/docker-engine.ts';
import { readOutput } from '../../../drivers/log-file.ts';
import { isGroupRunning } from '../../../drivers/process-group.ts';
import { createMeter } from '../../../tasks/bucket/bandwidth.ts';
import { createDownloader, type Downloader } from '../../../tasks/bucket/download.ts';
import { createUploader } from '../../../tasks/bucket/upload.ts';
import { Execution } from '../../../tasks/execution/execution.ts';
import { createFolderCache, type FolderCache } from '../../../tasks/inputs/folder-cache.ts';
import { createTaskImages } from '../../../tasks/inputs/images.ts';
import { prepareWorkdir } from '../../../tasks/inputs/workdir.ts';
import { createTaskUsers } from '../../../tasks/program/task-users.ts';
import { startScriptedEngine } from '../../drivers/scripted-engine.ts';
import { eventually } from '../../wait.ts';
import { type Bucket, newRoot, openBucket } from '../world.ts';

let bucket: Bucket;
let stateDir = '';
let running: Execution[] = [];
let cache: FolderCache;
beforeAll(async () => {
  bucket = await openBucket();
});
afterAll(() => bucket.close());
beforeEach(() => {
  stateDir = newRoot();
  cache = createFolderCache({ root: join(stateDir, 'data'), onEvicted: () => {} });
});
afterEach(async () => {
  await Promise.all(running.map((one) => one.drop()));
  running = [];
  engine = noEngine;
  rmSync(stateDir, { recursive: true, force: true });
});

const noEngine = (): DockerEngine => {
  throw new Error('no Docker in this test');
};
let engine = noEngine;
const ok = async (value: unknown = null) => ({ ok: true, value });
const failed = async (problem: string) => ({ ok: false, error: { message: problem, status: 404 } });
const node = (script: string): readonly string[] => [process.execPath, '-e', script];
const CHECKPOINT = { folder: 'out/state', intervalMs: null, notify: { by: 'signal' } } as const;

function specOf(command: readonly string[], fields: Partial<TaskSpec> = {}): TaskSpec {
  return {
    format: 1,
    id: 'job',
    run: 2,
    submittedMs: wallMs(0),
    environment: { OWN: 'own' },
    work: { kind: 'process', command },
    memoryMiB: 1_000,
    gpuMemoryMiB: 0,
    expectedMs: null,
    deadline: null,
    retries: 0,
    priority: 5,
    data: [],
    checkpoint: CHECKPOINT,
    stopTimeoutMs: 1_000,
    resume: null,
    ...fields,
  };
}

const SECRET = 'arn:aws:secretsmanager:us-east-1:111122223333:secret:token-AbCdEf';
const readSecret = async (reference: string) =>
  reference === SECRET
    ? ({ ok: true, value: 'hunter2' } as const)
    : ({ ok: false, error: 'Cannot read the secret' } as const);

function run(spec: TaskSpec, options: { fencingToken?: number; restore?: CheckpointRef; processes?: boolean } = {}) {
  const events: WorkerEvent[] = [];
  const logged: { code: string; fields: Record<string, unknown> }[] = [];
  const { fencingToken = 7 } = options;
  const nowMs = () => performance.now();
  const meter = createMeter(nowMs, () => {});
  const downloader = createDownloader(bucket.transfer, meter);
  const execution = new Execution({
    spec,
    fencingToken,
    restore: options.restore ?? null,
    stateDir,
    environment: { SYNKTI_SLOT: '3' },
    workload: { environment: { SHARED: 'yes' }, processes: options.processes ?? true },
    users: createTaskUsers([]),
    engine,
    images: createTaskImages({ stateDir, engine, isNeeded: () => false, onEvicted: () => {} }),
    uploader: createUploader(bucket.transfer, meter),
    downloader,
    transfer: bucket.transfer,
    cache,
    readSecret,
    nowMs,
    log: (_level, code, fields = {}) => logged.push({ code, fields }),
    onEvent: (event) => events.push(event),
  });
  running.push(execution);
  const of = (type: WorkerEvent['type']) => events.filter((one) => one.type === type);
  const ended = () =>
    eventually(
      () => of('task-ended')[0],
      (end) => end !== undefined,
    ) as Promise<Extract<WorkerEvent, { type: 'task-ended' }>>;
  const started = () =>
    eventually(
      () => of('task-started').length,
      (count) => count === 1,
    );
  const output = async () =>
    (await readOutput(join(stateDir, 'tasks', `${spec.id}.${spec.run}.${fencingToken}`, 'task.log'))).toString();
  return { execution, events, logged, of, ended, started, output };
}

describe('execution', () => {
  it('sets the environment of its program, and reports the exit code and the output', async () => {
    const keys = ['OWN', 'SHARED', 'SYNKTI_SLOT', 'SYNKTI_TASK_ID', 'SYNKTI_RUN', 'SYNKTI_FENCING_TOKEN'];
    const script = `console.log(${JSON.stringify(keys)}.map((k) => process.env[k]).join(' '));
      console.log(process.env.SYNKTI_CHECKPOINT_DIR === process.cwd() + '/out/state' && fs.existsSync('out/state'));
      process.exitCode = 3`;
    const { ended, of } = run(specOf(node(script)));
    expect(await ended()).toMatchObject({
      task: 'job.2',
      fencingToken: 7,
      exitCode: 3,
      signal: null,
      problem: null,
      tail: 'own yes 3 job 2 7\ntrue\n',
      longLog: false,
    });
    expect(of('task-started')).toHaveLength(1);
  });

  it('starts in a copy of the folder, after one setup per node', async () => {
    const user = newRoot();
    // Without Python, there is no virtual environment, which takes seconds. `test/integ/journeys/training.ts` uses one.
    writeFileSync(join(user, 'python3'), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    vi.stubEnv('PATH', `${user}:${process.env.PATH}`);
    writeFileSync(join(user, 'main.sh'), 'cat made; cat input; echo changed > input; echo $TOKEN | wc -c');
    writeFileSync(join(user, 'input'), 'original\n');
    const packer = createPacker();
    const packed = packer.pack(user);
    if (!packed.ok) throw new Error(packed.error);
    for (const { body } of packer.folders) {
      await bucket.transfer.put(workdirKey(packed.value.sha256), body, { signal: AbortSignal.timeout(60_000) });
    }
    const setup = `echo once $SHARED $OWN $TOKEN >> ${join(stateDir, 'setups')}; echo "made by the setup" > made`;
    const spec = specOf(['sh', 'main.sh'], { workdir: { ...packed.value, setup }, secrets: { TOKEN: SECRET } });
    const tail = 'made by the setup\noriginal\n8\n';
    const ends = await Promise.all([1, 2].map((fencingToken) => run(spec, { fencingToken }).ended()));
    expect(ends).toMatchObject([
      { tail, exitCode: 0 },
      { tail, exitCode: 0 },
    ]);
    expect(readFileSync(join(stateDir, 'setups'), 'utf8')).toBe('once yes\n');
    const broken = specOf(['true'], { workdir: { ...packed.value, setup: 'echo no such package; exit 3' } });
    expect(await run(broken, { fencingToken: 3 }).ended()).toMatchObject({
      problem: 'the setup exited with code 3',
      tail: 'no such package\n',
    });
    vi.unstubAllEnvs();
    rmSync(user, { recursive: true });
  });

  it('releases the user of a setup if the owner of the folder cannot change', async () => {
    for (const name of ['chown', 'setpriv'])
      writeFileSync(join(stateDir, name), '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    vi.stubEnv('PATH', `${stateDir}:${process.env.PATH}`);
    const users = createTaskUsers([70_002]);
    const downloader = {
      readText: async () => '',
      downloadChunks: async () => {},
      downloadFile: async (...[, , , path]: Parameters<Downloader['downloadFile']>) =>
        writeFileSync(path, zip([{ path: 'a', bytes: Buffer.from('a') }])),
    };
    const [folder, scratch] = [newRoot(), newRoot()];
    const target = { folder, scratch, signal: new AbortController().signal, freeUpSpace: async () => {} };
    const options = { workdir: { sha256: '', bytes: 1, setup: 'true' }, downloader, users, environment: {} };
    const prepared = prepareWorkdir(options, (_, fill) => fill(target).then(() => folder), scratch);
    await expect(prepared).rejects.toThrow('CAP_CHOWN');
    vi.unstubAllEnvs();
    expect(await Promise.race([users.acquire(), 'no free user'])).toBe(70_002);
    for (const path of [folder, scratch]) rmSync(path, { recursive: true });
  });

  it('does not start without its secrets', async () => {
    const { ended } = run(specOf(['true'], { secrets: { TOKEN: `${SECRET}-other` } }));
    expect((await ended()).problem).toBe('TOKEN: Cannot read the secret');
  });

  it('ends immediately with a reason if it cannot start', async () => {
    const absent = run(specOf(['no-such-program']), { fencingToken: 1 });
    expect(await absent.ended()).toMatchObject({
      exitCode: null,
      problem: 'the program no-such-program does not exist on this node',
    });
    expect(absent.of('task-started')).toEqual([]);
    const file = join(stateDir, 'text');
    writeFileSync(file, 'text');
    expect((await run(specOf([file]), { fencingToken: 2 }).ended()).problem).toMatch(/is not an executable file/);
    const data = run(specOf(['true'], { data: ['s3://tasks-bucket/nothing-here'] }), { fencingToken: 3 });
    expect((await data.ended()).problem).toBe('there are no objects under s3://tasks-bucket/nothing-here');
    const manifest = 'tasks/checkpoints/job.2/1/1.json';
    const restore = { fencingToken: 1, seq: 1, manifest, bytes: 0, progress: null, doneMs: 0 };
    expect((await run(specOf(['true']), { fencingToken: 4, restore }).ended()).problem).toBe(
      `cannot restore the checkpoint: ${manifest} does not exist. To start from the beginning: synkti tasks retry job --from-start`,
    );
  });

  it('distinguishes problems of the node from those of the task', async () => {
    const isNodeProblem = async (work: TaskSpec['work'], fencingToken: number) =>
      (await run(specOf([], { work }), { fencingToken }).ended()).isNodeProblem;
    const container = { kind: 'container', image: 'a', args: [], gpus: 0 } as const;
    const program = { kind: 'process', command: ['no-such-program'] } as const;
    engine = () => createEngine(join(stateDir, 'no-docker.sock'));
    expect([await isNodeProblem(program, 1), await isNodeProblem(container, 2)]).toEqual([false, true]);
    const refusing = { connect: ok, hasImage: () => ok(false), pull: () => failed('no such image') };
    engine = () => refusing as unknown as DockerEngine;
    expect(await isNodeProblem(container, 3)).toBe(false);
    const space = async () => ({ freeBytes: 0, bytes: 1e12 });
    cache = createFolderCache({ root: join(stateDir, 'data'), onEvicted: () => {}, space });
    expect(await isNodeProblem(program, 4)).toBe(true);
  });

  it('does not start a process if the workload allows only containers', async () => {
    const { ended } = run(specOf(node('process.exit(0)')), { processes: false });
    expect(await ended()).toMatchObject({ exitCode: null, problem: expect.stringContaining('only containers') });
  });

  it.each(['an outage', 'a new network', 'a closed socket', 'nothing'])(
    'reads exit code 0 of a container after %s',
    async (sign) => {
      const docker = await startScriptedEngine();
      docker.images.add('a');
      let network = 'first';
      let cuts = 0;
      docker.bend = ({ path }) => {
        if (cuts-- > 0) return 'cut';
        if (path !== '/networks/bridge' || sign === 'an outage') return null;
        return { status: 200, body: JSON.stringify({ Id: network }) };
      };
      engine = () => createEngine(docker.socketPath);
      const { started, ended } = run(specOf([], { work: { kind: 'container', image: 'a', args: [], gpus: 0 } }));
      await started();
      if (sign === 'an outage') cuts = 3;
      if (sign === 'a closed socket') {
        // Docker keeps answering on the connections that are open.
        await eventually(() => docker.requests.some(({ path }) => path.endsWith('/wait')), Boolean);
        rmSync(docker.socketPath);
      }
      if (sign === 'a new network') network = 'second';
      for (const container of docker.containers.values()) container.running = false;
      const restart = { exitCode: null, problem: 'Docker restarted, and stopped the container', isNodeProblem: true };
      expect(await ended().finally(docker.close)).toMatchObject(sign === 'nothing' ? { exitCode: 0 } : restart);
    },
  );

  it('reports the end of a container before Docker has removed it, and is dropped only afterwards', async () => {
    const docker = await startScriptedEngine();
    docker.images.add('a');
    docker.work = () => 143;
    const real = createEngine(docker.socketPath);
    let allowRemoval = (): void => {};
    const isAllowed = new Promise<void>((resolve) => {
      allowRemoval = resolve;
    });
    engine = () => ({ ...real, remove: (id) => isAllowed.then(() => real.remove(id)) });
    const { execution, ended } = run(specOf([], { work: { kind: 'container', image: 'a', args: [], gpus: 0 } }));
    expect(await ended()).toMatchObject({ exitCode: 143 });
    expect(docker.containers.size).toBe(1);
    const leftAfterDrop = execution.drop().then(() => docker.containers.size);
    allowRemoval();
    expect(await leftAfterDrop.finally(docker.close)).toBe(0);
  });

  it('runs no setup for a container', async () => {
    const body = zip([{ path: 'a', bytes: Buffer.from('a') }]);
    const sha256 = createHash('sha256').update(body).digest('hex');
    await bucket.transfer.put(workdirKey(sha256), body, { signal: AbortSignal.timeout(60_000) });
    const work = { kind: 'container', image: 'a', args: [], gpus: 0 } as const;
    const workdir = { sha256, bytes: body.length, setup: `touch ${join(stateDir, 'ran')}` };
    const { problem } = await run(specOf([], { work, workdir }), { processes: false }).ended();
    expect(existsSync(join(stateDir, 'ran'))).toBe(false);
    expect(problem).toContain('the task has a setup, which does not apply to an image');
  });

  it('keeps the last lines, and the whole log until it is dropped', async () => {
    const { ended, execution } = run(specOf(node(`for (let n = 0; n < 2000; n++) console.log('line ' + n)`)));
    const end = await ended();
    expect(end).toMatchObject({ longLog: true, exitCode: 0 });
    expect(end.tail.length).toBeLessThanOrEqual(4_096);
    expect(end.tail.endsWith('line 1999\n')).toBe(true);
    execution.saveLog('tasks/logs/job.2/7.log');
    await execution.drop();
    const log = await bucket.transfer.get(
      { bucket: null, key: 'tasks/logs/job.2/7.log' },
      null,
      1_000_000,
      AbortSignal.timeout(60_000),
    );
    expect(Buffer.concat(log).toString()).toMatch(/^line 0\n(.*\n)*line 1999\n$/);
    expect(readdirSync(join(stateDir, 'tasks'))).toEqual([]);
  });

  it('reports markers and sizes, saves, and continues with the next fencing token', async () => {
    const script = `const { SYNKTI_CHECKPOINT_DIR: d, SYNKTI_CHECKPOINT_MARKER: m } = process.env, fs = require('fs');
      if (fs.existsSync(d + '/n')) { console.log('from ' + fs.readFileSync(d + '/n', 'utf8')); process.exit(0); }
      fs.writeFileSync(d + '/n', '41'); fs.writeFileSync(m + '.t', '{"progress":0.5}'); fs.renameSync(m + '.t', m);
      setInterval(() => {}, 1000)`;
    const first = run(specOf(node(script)));
    await eventually(
      () => first.of('task-marked'),
      (marks) => marks.length === 1,
    );
    expect(first.of('task-marked')[0]).toMatchObject({ progress: 0.5, fencingToken: 7 });
    first.execution.onNodeDraining();
    const size = await eventually(
      () => first.of('task-size').at(-1),
      (one) => one !== undefined && 'bytes' in one && one.bytes === 2,
    );
    expect(size).toMatchObject({ changedBytes: 2 });
    const saved = await first.execution.save(1, performance.now() + 60_000);
    if (!saved.ok) throw new Error(saved.error);
    expect(saved.value.checkpoint).toMatchObject({ progress: 0.5, fencingToken: 7, seq: 1, bytes: 2 });
    first.execution.stop(100);
    expect(await first.ended()).toMatchObject({ exitCode: null, signal: 'SIGTERM' });
    const restore = { ...saved.value.checkpoint, doneMs: 0 };
    const second = run(specOf(node(script)), { fencingToken: 8, restore });
    expect(await second.ended()).toMatchObject({ exitCode: 0, tail: 'from 41\n' });
  });

  it('sends SIGUSR1 only to a program with a handler, and calls the hook', async () => {
    const deaf = run(specOf(['sleep', '60']), { fencingToken: 1 });
    await deaf.started();
    await deaf.execution.notify(wallMs(5));
    expect(deaf.logged.find(({ code }) => code === 'task-not-notified')?.fields.why).toMatch(/no handler for SIGUSR1/);
    expect(deaf.of('task-ended')).toEqual([]);
    const script = `process.on('SIGUSR1', () => { console.log('notified'); process.exit(0) }); console.log('ready');
      setInterval(() => {}, 1000)`;
    const keen = run(specOf(node(script)), { fencingToken: 2 });
    await eventually(keen.output, (text) => text.includes('ready'));
    await keen.execution.notify(wallMs(5));
    expect((await keen.ended()).tail).toBe('ready\nnotified\n');
    const bodies: string[] = [];
    const server = createServer((request, response) => {
      request.on('data', (chunk) => bodies.push(`${request.method} ${request.url} ${chunk}`));
      request.on('end', () => response.end());
    });
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const address = server.address();
    const port = typeof address === 'object' && address !== null ? address.port : 0;
    const notify = { by: 'http', url: `http://localhost:${port}/notice?a=1` } as const;
    const hooked = run(specOf(['sleep', '60'], { checkpoint: { ...CHECKPOINT, notify } }), { fencingToken: 3 });
    await hooked.started();
    await hooked.execution.notify(wallMs(99));
    expect(bodies).toEqual(['POST /notice?a=1 {"task":"job.2","deadlineMs":99}']);
    server.close();
  });

  it('kills the program with its children after the timeout, also if it stops before the start', async () => {
    const script = `require('child_process').spawn('sleep', ['60']); process.on('SIGTERM', () => {});
      console.log(process.pid); setInterval(() => {}, 1000)`;
    const { execution, ended, started, output } = run(specOf(node(script)));
    await started();
    const pid = Number(
      await eventually(
        async () => (await output()).trim(),
        (text) => text !== '',
      ),
    );
    execution.stop(150);
    expect(await ended()).toMatchObject({ exitCode: null, signal: 'SIGKILL' });
    expect(isGroupRunning(pid)).toBe(false);
    const early = run(specOf(['sleep', '60'], { stopTimeoutMs: 0 }), { fencingToken: 9 });
    early.execution.stop(0);
    await early.ended();
  });

  it('reports a program that exceeds its memory', async () => {
    const hungry = `const b = Buffer.alloc(60 * 1048576, 1); setInterval(() => b.length, 1000); console.log('full')`;
    const { execution, logged, output } = run(specOf(node(hungry), { memoryMiB: 20, checkpoint: null }));
    await eventually(output, (text) => text.includes('full'));
    execution.onNodeDraining();
    await eventually(
      () => logged.map(({ code }) => code),
      (codes) => codes.includes('task-over-memory'),
    );
  });
});
