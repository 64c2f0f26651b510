/** What a task finds on its node: data, Python, and shared memory. */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { wallMs } from '@synkti/core/time';
import { pythonDifference } from '@synkti/rehearsal/test/internals';
import { afterEach, beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { createEngine } from '../../../drivers/docker-engine.ts';
import { listData } from '../../../tasks/inputs/data.ts';
import { pathWithPython } from '../../../tasks/inputs/python.ts';
import { startScriptedEngine } from '../../drivers/scripted-engine.ts';
import { type LiveCluster, openCluster } from '../live-cluster.ts';
import { BUCKET } from '../world.ts';

let cluster: LiveCluster;
beforeEach(async () => {
  cluster = await openCluster();
});
afterEach(() => cluster.close());

it('reads the data that S3 has now, and takes unchanged data from the cache', async () => {
  const node = cluster.start();
  for (const [index, text] of ['one', 'two', 'two'].entries()) {
    if (index < 2)
      await cluster.bucket.transfer.put('set/rows', Buffer.from(text), { signal: AbortSignal.timeout(60_000) });
    const command = ['sh', '-c', 'cat $SYNKTI_DATA_DIR/0/rows'];
    await cluster.submit({ id: `read-${index}`, command, data: `s3://${BUCKET}/set` });
    node.host.push({ type: 'work-announced' });
    await expect.poll(cluster.lease).toMatchObject({ state: 'done', tail: text });
  }
  expect(node.logged('task-started').map(({ warm }) => warm)).toEqual([false, false, true]);
  expect(node.logged('task-exited')[0]).toEqual({ task: 'read-0.1', fencingToken: 1, exitCode: 0 });
});

it('refuses data with more than 100,000 objects before it lists the rest', async () => {
  let pages = 0;
  const list = async () => {
    pages++;
    const objectOf = (_: unknown, at: number) => ({
      key: `set/${pages}-${at}`,
      etag: '"1"',
      bytes: 1,
      modifiedMs: wallMs(1),
    });
    return { objects: Array.from({ length: 1_000 }, objectOf), more: true, next: undefined, nowMs: wallMs(1) };
  };
  await expect(listData('s3://bucket/set', { list }, new AbortController().signal)).rejects.toThrow(/more than 100000/);
  expect(pages).toBe(101);
});

it('runs the selected Python as python and python3', async () => {
  const tools = join(cluster.root, 'tools');
  mkdirSync(tools);
  writeFileSync(join(tools, 'python3.99'), `#!/bin/sh\necho ${join(tools, 'real')}\n`, { mode: 0o755 });
  writeFileSync(join(tools, 'real'), '#!/bin/sh\necho 3.99\n', { mode: 0o755 });
  vi.stubEnv('PATH', `${tools}:${process.env.PATH}`);
  onTestFinished(() => void vi.unstubAllEnvs());
  const processPath = await pathWithPython({ SYNKTI_PYTHON: '3.99' }, cluster.root, () => {});
  await cluster.submit({ command: ['sh', '-c', 'python; python3'] });
  cluster.start(undefined, { processPath });
  await expect.poll(cluster.lease).toMatchObject({ state: 'done', tail: '3.99\n3.99\n' });
});

it.each([
  ['3.12', { 'python3.12': '3.12', python3: '3.11' }, null],
  ['3.12', { python3: '3.11' }, expect.stringMatching(/Python 3.11 here, but on 3.12 on real nodes/)],
  [undefined, { python3: '3.11' }, expect.stringMatching(/but on 3.9 .* Set python/)],
])('hears from a rehearsal if Python %s is not the local one: %j', (selected, local: Record<string, string>, said) => {
  expect(pythonDifference(selected, (command) => local[command] ?? null)).toEqual(said);
});

it.skipIf(spawnSync('python3', ['--version']).status !== 0)('shows what Python prints while it runs', async () => {
  await cluster.submit({ command: ['python3', '-c', 'import time; print("loss 0.5"); time.sleep(1000)'] });
  const stateDir = join(cluster.root, 'node');
  const node = cluster.start(stateDir);
  await expect.poll(() => node.logged('task-started')).toHaveLength(1);
  const [execution = ''] = readdirSync(join(stateDir, 'tasks'));
  await expect.poll(() => readFileSync(join(stateDir, 'tasks', execution, 'task.log'), 'utf8')).toBe('loss 0.5\n');
});

it('has as much shared memory in a container as it has memory', async () => {
  const engine = await startScriptedEngine();
  engine.images.add('trainer:1');
  await cluster.submit({ image: 'trainer:1', memory: 1_500 });
  const { host } = cluster.start(undefined, { engine: () => createEngine(engine.socketPath) });
  await expect
    .poll(() => [...engine.containers.values()][0]?.config.HostConfig)
    .toMatchObject({ ShmSize: 1_500 * 2 ** 20 });
  await host.close();
  await engine.close();
});

it.each([
  [{}, '- - - - -'],
  [{ cpus: 1 }, '1 1 1 1 1'],
  [{ cpus: 1, environment: { MKL_NUM_THREADS: '3' } }, '1 1 3 1 1'],
  // MKL and OpenBLAS follow OMP_NUM_THREADS only while their own variables are unset.
  [{ cpus: 1, environment: { OMP_NUM_THREADS: '3' } }, '1 3 - - 1'],
])('tells a command with %j its vCPUs and threads', async (options, tail) => {
  const names = ['SYNKTI_CPUS', ...['OMP', 'MKL', 'OPENBLAS', 'NUMBA'].map((library) => `${library}_NUM_THREADS`)];
  for (const name of names) vi.stubEnv(name, undefined);
  onTestFinished(() => void vi.unstubAllEnvs());
  await cluster.submit(
    {
      command: ['sh', '-c', `echo ${names.map((name) => `\${${name}:--}`).join(' ')}`],
    },
    options,
  );
  cluster.start();
  await expect.poll(cluster.lease).toMatchObject({ state: 'done', tail: `${tail}\n` });
});

it('tells a container its vCPUs and threads', async () => {
  const engine = await startScriptedEngine();
  engine.images.add('trainer:1');
  await cluster.submit({ image: 'trainer:1', cpus: 1 }, { environment: { MKL_NUM_THREADS: '3' } });
  const { host } = cluster.start(undefined, { engine: () => createEngine(engine.socketPath) });
  await expect
    .poll(() => [...engine.containers.values()][0]?.config.Env)
    .toEqual(expect.arrayContaining(['SYNKTI_CPUS=1', 'OMP_NUM_THREADS=1', 'MKL_NUM_THREADS=3']));
  await host.close();
  await engine.close();
});
