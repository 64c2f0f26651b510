/** The file that tells a task the values of the sweep whose outputs it reads. */
import { readFileSync } from 'node:fs';
import { Cluster } from '@synkti/jobs/test/tasks/pipeline-cluster';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createEngine } from '../../../drivers/docker-engine.ts';
import { outputFinder } from '../../../tasks/inputs/producers.ts';
import { startScriptedEngine } from '../../drivers/scripted-engine.ts';
import { type LiveCluster, openCluster } from '../live-cluster.ts';
import { BUCKET } from '../world.ts';

let cluster: LiveCluster;
beforeEach(async () => {
  cluster = await openCluster();
});
afterEach(() => cluster.close());

const put = (key: string) =>
  cluster.bucket.transfer.put(key, Buffer.from('1'), { signal: AbortSignal.timeout(60_000) });

/** Submits a task that reads a prefix, a sweep with one retried member and one empty output, and a single task. */
async function submitSuccessor(work: object) {
  const queue = new Cluster();
  await queue.submit({ id: 's', each: { LR: ['0.10', 'a "b"'] }, output: 'out' }, { id: 'base', output: 'out' });
  const done = (files: number) => ({ fencingToken: 1, output: { fencingToken: 1, files, bytes: files } });
  await queue.end('s-0', 'failed');
  await queue.retry('s-0');
  await queue.end('s-0', 'done', done(1));
  await queue.end('s-1', 'done', done(0));
  await queue.end('base', 'done', done(1));
  for (const key of ['set/rows', 'tasks/outputs/s-0.2/1/v', 'tasks/outputs/base.1/1/v']) await put(key);
  const data = [`s3://${BUCKET}/set`, 'task:s', 'task:base'];
  await cluster.submit({ ...work, data }, { inputArrays: [{ id: 's', indexes: [[0, 1]] }] });
  return { findOutputs: outputFinder(queue.reader, BUCKET) };
}

const INPUTS = [
  { id: 's-0', path: '1/0', files: 1, values: { LR: '0.10' } },
  { id: 's-1', path: '1/1', files: 0, values: { LR: 'a "b"' } },
  { id: 'base', path: '2', files: 1, values: {} },
];

it('names the values of each input, and adds nothing to the data folder', async () => {
  const script = 'cat "$SYNKTI_INPUTS_FILE"; cd "$SYNKTI_DATA_DIR"; find -L . -type f | sort';
  cluster.start(undefined, await submitSuccessor({ command: ['sh', '-c', script] }));
  const tail = `${JSON.stringify(INPUTS)}\n./0/rows\n./1/0/v\n./2/v\n`;
  await expect.poll(cluster.lease).toMatchObject({ state: 'done', tail });
});

it('refuses an output with a file that its record lacks', async () => {
  await put('tasks/outputs/base.1/1/other');
  cluster.start(undefined, await submitSuccessor({ command: ['true'], retries: 0 }));
  const tail = expect.stringContaining('has files that the task base did not upload: 2 instead of 1');
  await expect.poll(cluster.lease).toMatchObject({ state: 'failed', tail });
});

it('is mounted into a container', async () => {
  const engine = await startScriptedEngine();
  engine.images.add('trainer:1');
  const options = await submitSuccessor({ image: 'trainer:1' });
  const { host } = cluster.start(undefined, { ...options, engine: () => createEngine(engine.socketPath) });
  const config = () => [...engine.containers.values()][0]?.config;
  await expect.poll(() => config()?.Env).toContain('SYNKTI_INPUTS_FILE=/synkti/inputs.json');
  const [source = ''] = /\/[^"]*\/inputs\.json(?=[:"])/.exec(JSON.stringify(config()?.HostConfig)) ?? [];
  expect(JSON.parse(readFileSync(source.replace(/:.*/, ''), 'utf8'))).toEqual(INPUTS);
  await host.close();
  await engine.close();
});
