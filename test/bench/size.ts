/**
 * Each job of the command line at its usual size and at ten times that, as a process against an emulator: time, peak
 * memory, and their growth. At the end, idle nodes look for tasks in a long queue. The large jobs have limits, and the
 * time grows at most in proportion to the size.
 */
import { spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { createStore } from '@synkti/aws/store';
import { seededRng } from '@synkti/core/rng';
import { LEASES } from '@synkti/core/tasks/queue/keys';
import type { PeerView, WorkerEvent } from '@synkti/core/tasks/worker/port';
import { createWorker, stepWorker } from '@synkti/core/tasks/worker/worker';
import { type Context, monoMs, wallMs } from '@synkti/core/time';
import { startEmulator } from '@synkti/emulator';

const PROGRAM = join(import.meta.dirname, '../../dist/synkti.mjs');
const ZONE = 'us-east-1a';
const folder = mkdtempSync(join(tmpdir(), 'synkti-size-'));
const cloud = await startEmulator({
  seed: 1,
  zones: [{ name: ZONE, subnetId: 'subnet-a' }],
  pools: [{ instanceType: 'm7g.large', zone: ZONE, spotPrice: 0.03, onDemandPrice: 0.08, capacity: null }],
  launchDelayMs: 1,
  machine: null,
});
const options = { endpoint: cloud.endpoint, region: cloud.region, credentials: cloud.userKeys, forcePathStyle: true };

/** Creates a cluster that runs tasks, without nodes. */
async function createCluster(name: string): Promise<void> {
  await new S3Client(options).send(new CreateBucketCommand({ Bucket: name }));
  const spec = {
    format: 1,
    version: 1,
    cluster: name,
    clusterUid: name,
    desired: 0,
    bucket: name,
    policy: {},
    launch: {
      templateId: 'lt-0123456789abcdef0',
      templateVersion: 1,
      onDemandAfter: null,
      pools: [{ instanceType: 'm7g.large', zone: ZONE, subnetId: 'subnet-a' }],
    },
    workloads: [{ kind: 'tasks', name: 'tasks' }],
    gossip: { preset: 'local', port: 7946, secretId: 'none' },
  };
  await new SSMClient(options).send(
    new PutParameterCommand({ Name: `/synkti/${name}/spec`, Type: 'String', Value: JSON.stringify(spec) }),
  );
}

interface Run {
  readonly seconds: number;
  readonly mib: number;
}

function run(args: readonly string[]): Promise<Run> {
  const startedMs = performance.now();
  const child = spawn(process.execPath, [PROGRAM, ...args], { stdio: ['ignore', 'ignore', 'pipe'] });
  let problem = '';
  let kib = 0;
  const timer = setInterval(() => {
    try {
      kib = Math.max(kib, Number(/VmHWM:\s+(\d+)/.exec(readFileSync(`/proc/${child.pid}/status`, 'utf8'))?.[1] ?? 0));
    } catch {
      // The process has ended, or the system is not Linux.
    }
  }, 20);
  child.stderr.on('data', (chunk) => (problem += chunk));
  return new Promise((resolve, reject) => {
    child.once('close', (code) => {
      clearInterval(timer);
      if (code === 0) resolve({ seconds: (performance.now() - startedMs) / 1_000, mib: kib / 1_024 });
      else reject(new Error(`synkti ${args.join(' ')} ended with ${code}: ${problem}`));
    });
  });
}

function tasksFile(name: string, count: number): string {
  const file = join(folder, `${name}-${count}.jsonl`);
  writeFileSync(file, Array.from({ length: count }, (_, i) => `{"id":"${name}-${i}","command":["true"]}\n`).join(''));
  return file;
}

function gridFile(count: number): string {
  const file = join(folder, `grid-${count}.json`);
  const values = Array.from({ length: count }, (_, i) => ({ label: `${i}`, set: { seed: i } }));
  writeFileSync(file, JSON.stringify({ base: { tasks: 5, duration: 2, runs: 1 }, axes: [{ name: 'seed', values }] }));
  return file;
}

const NODES = ['i-1', 'i-2', 'i-3'];

/** Starts idle nodes with the real decisions and requests, and waits until each has claimed a task. */
async function claimByNodes(bucket: string): Promise<Run> {
  const startedMs = performance.now();
  await Promise.all(NODES.map((id) => claimFirstTask(id, bucket)));
  return { seconds: (performance.now() - startedMs) / 1_000, mib: process.memoryUsage().rss / 1_048_576 };
}

function claimFirstTask(id: string, bucket: string): Promise<void> {
  const store = createStore({ ...options, bucket, credentials: async () => cloud.userKeys });
  const rng = seededRng(id);
  const context = (): Context => ({ nowMs: monoMs(performance.now()), wallMs: wallMs(Date.now()), rng });
  const room = { memoryMiB: 4_096, gpuMemoryMiB: 0 };
  const workload = {
    name: 'tasks',
    port: null,
    environment: {},
    health: null,
    inFlightPath: null,
    targetGroupArns: [],
    stopTimeoutMs: 30_000,
    maxTasks: 4,
    leaseMs: 60_000,
    ...room,
    kind: 'tasks' as const,
  };
  const identity = { id, instanceType: 'm7g.large', zone: ZONE, lifecycle: 'spot' } as const;
  let state = createWorker({ identity, workload, capacity: room, preset: 'lan' }, context());
  return new Promise((resolve) => {
    let timer: NodeJS.Timeout | undefined;
    let isDone = false;
    const push = (event: WorkerEvent): void => {
      if (isDone) return;
      const step = stepWorker(state, event, context());
      state = step.state;
      for (const effect of step.effects) {
        if (effect.type === 'store') {
          const { call, timeoutMs } = effect;
          store.call(call, timeoutMs).then((outcome) => {
            push({ type: 'stored', id: effect.id, outcome });
            if (call.op !== 'put' || !call.key.startsWith(LEASES) || !outcome.ok) return;
            isDone = true;
            clearTimeout(timer);
            resolve();
          });
        }
      }
      clearTimeout(timer);
      const waitMs = state.wakeMs - performance.now();
      timer = setTimeout(() => push({ type: 'tick' }), Math.min(60_000, Math.max(2, waitMs)));
    };
    const peers = NODES.filter((other) => other !== id).map(
      (other): PeerView => ({
        id: other,
        address: { host: '127.0.0.1', port: 1 },
        leaving: false,
        cachedData: [],
        freeMemoryMiB: room.memoryMiB,
        freeGpuMemoryMiB: 0,
      }),
    );
    push({ type: 'peers', peers });
    push({ type: 'start' });
  });
}

const aws = (name: string): string[] => ['--cluster', name, '--endpoint', cloud.endpoint];
const ids = (count: number): string[] => Array.from({ length: count }, (_, i) => `old-${i}`);
const command = (args: (count: number, cluster: string) => readonly string[]) => (count: number, cluster: string) =>
  run(args(count, cluster));

const JOBS: readonly {
  readonly job: string;
  readonly usual: number;
  /** Of the large job, in seconds. */
  readonly limit?: number;
  readonly run: (count: number, cluster: string) => Promise<Run>;
}[] = [
  {
    job: 'submit, tasks of a file',
    usual: 1_000,
    limit: 10,
    run: command((n, at) => ['submit', tasksFile('old', n), ...aws(at)]),
  },
  {
    job: 'tasks cancel',
    usual: 1_000,
    run: command((n, at) => ['tasks', 'cancel', ...ids(n), ...aws(at)]),
  },
  {
    job: 'submit, twice as many',
    usual: 2_000,
    limit: 20,
    run: command((n, at) => ['submit', tasksFile('new', n), ...aws(at)]),
  },
  { job: 'tasks, after that', usual: 3_000, limit: 5, run: command((_, at) => ['tasks', ...aws(at)]) },
  { job: 'idle nodes claim', usual: 3_000, limit: 15, run: (_, at) => claimByNodes(at) },
  {
    job: 'submit, an array',
    usual: 1_000,
    limit: 10,
    run: command((n, at) => ['submit', ...aws(at), '--array', `0-${n - 1}`, '--', 'true']),
  },
  { job: 'tasks, with the array', usual: 4_000, limit: 10, run: command((_, at) => ['tasks', ...aws(at)]) },
  {
    job: 'sweep, scenarios',
    usual: 300,
    run: command((n) => ['sweep', gridFile(n), '--output', join(folder, `out-${n}`)]),
  },
  { job: 'simulate, tasks', usual: 200, run: command((n) => ['simulate', '--runs', '5', '--tasks', `${n}`]) },
];

let failed = false;
try {
  await createCluster('usual');
  await createCluster('large');
  process.stdout.write(
    `${'Job'.padEnd(26)} ${'Size'.padStart(13)} ${'Seconds'.padStart(13)} ${'MiB'.padStart(11)}  Growth\n`,
  );
  for (const { job, usual, limit = Number.POSITIVE_INFINITY, run } of JOBS) {
    const one = await run(usual, 'usual');
    const ten = await run(10 * usual, 'large');
    const growth = ten.seconds / one.seconds;
    const isSlow = growth > 12 || ten.seconds > limit;
    failed ||= isSlow;
    const pair = (a: number, b: number, digits: number): string => `${a.toFixed(digits)}, ${b.toFixed(digits)}`;
    process.stdout.write(
      `${job.padEnd(26)} ${`${usual}, ${10 * usual}`.padStart(13)} ${pair(one.seconds, ten.seconds, 1).padStart(13)} ${pair(one.mib, ten.mib, 0).padStart(11)}  ${growth.toFixed(1)}${isSlow ? ' MISSED' : ''}\n`,
    );
  }
} finally {
  await cloud.stop();
  rmSync(folder, { recursive: true });
}
process.exit(failed ? 1 : 0);
