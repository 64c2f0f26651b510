/** A node with the real worker and host prepares for the task of a peer, which the test plays. */
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { success } from '@synkti/core/result';
import { withPins } from '@synkti/core/tasks/queue/metadata';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { DATA_BUCKETS } from '@synkti/core/tasks/rules';
import { expect, it, onTestFinished } from 'vitest';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import type { TasksHostOptions } from '../../tasks/host.ts';
import { encodeMessage } from '../../tasks/host.ts';
import { dataDir } from '../../tasks/inputs/data.ts';
import { eventually } from '../wait.ts';
import { taskWith, uploadWorkdir } from './execution/bare-node.ts';
import { openCluster } from './live-cluster.ts';
import { BUCKET } from './world.ts';

const CHECKPOINT = { folder: 'state', intervalMs: null, notify: { by: 'signal' } } as const;
const DATA = [`s3://${BUCKET}/input/`];

async function openSuccessor(more: Partial<TasksHostOptions> = {}) {
  const cluster = await openCluster();
  onTestFinished(() => cluster.close());
  await cluster.bucket.transfer.put('input/file', Buffer.from('the data\n'), { signal: new AbortController().signal });
  const stateDir = join(cluster.root, 'node');
  // Without Python, there is no virtual environment, which takes seconds.
  const files = await uploadWorkdir(cluster.bucket, { 'bin/python3': '#!/bin/sh\nexit 1\n' });
  const node = cluster.start(stateDir, { workload: { environment: { PATH: `bin:${process.env.PATH}` } }, ...more });
  const ask = (spec: TaskSpec): boolean =>
    node.host.handlePeerMessage(1, encodeMessage('i-old', { type: 'prepare', spec }));
  const outcome = (): string | undefined =>
    node.logged('task-prepared').length > 0 ? 'prepared' : node.logged('task-not-prepared')[0]?.why?.toString();
  return {
    cluster,
    node,
    stateDir,
    ask,
    task(setup: string, hasInstaller = true): TaskSpec {
      const work = { kind: 'process', command: ['sh', '-c', 'cat made $SYNKTI_DATA_DIR/0/file'] } as const;
      const spec = taskWith({ work, workdir: { ...files, setup }, data: DATA, checkpoint: CHECKPOINT, memoryMiB: 64 });
      return withPins(spec, { hasInstaller });
    },
    /** Repeats the request like the old node, and returns the outcome. */
    prepare: (spec: TaskSpec): Promise<string | undefined> =>
      eventually(() => (ask(spec) ? outcome() : 'rejected'), Boolean),
    async run(spec: TaskSpec) {
      await cluster.submit({ command: ['true'] }, spec);
      return eventually(cluster.lease, (lease) => lease?.state === 'done' || lease?.state === 'failed');
    },
  };
}

it('fetches data and packages without a write to the bucket, and the execution uses them', async () => {
  const { cluster, task, prepare, run } = await openSuccessor();
  const spec = task(`echo installed >> ${cluster.diaryPath}; echo the setup > made`);
  const keys = cluster.bucket.keys();
  expect(await prepare(spec)).toBe('prepared');
  expect(cluster.diary()).toEqual(['installed']);
  expect(cluster.bucket.keys()).toEqual(keys);
  expect(await run(spec)).toMatchObject({ state: 'done', tail: 'the setup\nthe data\n' });
  expect(cluster.diary()).toEqual(['installed']);
});

it("fetches only the data of a task with the user's own setup", async () => {
  const { cluster, stateDir, task, prepare } = await openSuccessor();
  expect(await prepare(task(`echo ran >> ${cluster.diaryPath}`, false))).toBe('prepared');
  expect(cluster.diary()).toEqual([]);
  const folders = readdirSync(dataDir(stateDir));
  expect(folders.map((name) => readFileSync(join(dataDir(stateDir), name, 'file'), 'utf8'))).toEqual(['the data\n']);
});

it('runs the setup again for an execution that has waited for a preparation that fails', async () => {
  const { cluster, stateDir, task, ask, run } = await openSuccessor();
  const [began, fail] = [join(cluster.root, 'began'), join(cluster.root, 'fail')];
  const spec = task(
    `[ -e ${began} ] || { touch ${began}; until [ -e ${fail} ]; do sleep 0.1; done; exit 1; }; echo the setup > made`,
  );
  await eventually(() => ask(spec) && existsSync(began), Boolean);
  const ended = run(spec);
  // Only an execution copies the log of the setup, and only while it waits for that setup.
  await eventually(() => ask(spec) && cluster.bucket.keys('tasks/logs/').some((key) => key.includes('setup')), Boolean);
  writeFileSync(fail, '');
  expect(await ended).toMatchObject({ state: 'done', failures: 0, fencingToken: 1, tail: 'the setup\nthe data\n' });
  await eventually(() => !existsSync(join(stateDir, 'preparation')), Boolean);
});

it('stops the setup when its own node drains', async () => {
  const { cluster, node, task, ask } = await openSuccessor();
  const spec = task(
    `trap 'echo stopped >> ${cluster.diaryPath}; exit 1' TERM; echo began >> ${cluster.diaryPath}; while :; do sleep 0.1; done`,
  );
  await eventually(() => ask(spec) && cluster.diary().length > 0, Boolean);
  node.interrupt();
  expect(node.host.inFlight).toBe(0);
  expect(await eventually(cluster.diary, (lines) => lines.length > 1)).toEqual(['began', 'stopped']);
});

it('does not fetch data that the cluster does not offer to tasks', async () => {
  const { task, prepare } = await openSuccessor({ workload: { environment: { [DATA_BUCKETS]: 'other' } } });
  expect(await prepare(task('true'))).toContain('which the cluster does not offer to tasks');
});

it('pulls the image, and starts no container', async () => {
  const pulled: string[] = [];
  const engine: Partial<DockerEngine> = {
    connect: async () => success('1.43'),
    hasImage: async (image) => success(pulled.includes(image)),
    identifyImage: async () => success({ id: 'sha256:1' }),
    async pull(image) {
      pulled.push(image);
      return success(null);
    },
  };
  const { prepare } = await openSuccessor({ engine: () => engine as DockerEngine });
  const work = { kind: 'container', image: 'trainer:3', args: [], gpus: 0 } as const;
  expect(await prepare(taskWith({ work, checkpoint: CHECKPOINT, memoryMiB: 64 }))).toBe('prepared');
  expect(pulled).toEqual(['trainer:3']);
});
