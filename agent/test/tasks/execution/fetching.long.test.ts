/** An execution fetches its inputs at the same time. In each test, one input can only end because of another. */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { failure, success } from '@synkti/core/result';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import type { DockerEngine } from '../../../drivers/docker-engine.ts';
import { createFolderCache } from '../../../tasks/inputs/folder-cache.ts';
import { eventually } from '../../wait.ts';
import { BUCKET, type Bucket, openBucket } from '../world.ts';
import { createBareNode, taskWith, uploadWorkdir } from './bare-node.ts';

const { signal } = new AbortController();
const DATA = [`s3://${BUCKET}/input/`];
const CONTAINER = { kind: 'container', image: 'a', args: [], gpus: 0 } as const;
/** Without Python, there is no virtual environment, which takes seconds. */
const NO_PYTHON = { 'bin/python3': '#!/bin/sh\nexit 1\n' };

let bucket: Bucket;
beforeAll(async () => {
  bucket = await openBucket();
  await bucket.transfer.put('input/file', Buffer.from('the data\n'), { signal });
});
afterAll(() => bucket.close());

/** @param beforeListing delays the listing of the data */
function nodeWith(beforeListing: () => Promise<unknown>, pull?: DockerEngine['pull']) {
  const list: Bucket['transfer']['list'] = async (...request) => {
    await beforeListing();
    return bucket.transfer.list(...request);
  };
  const engine = { connect: async () => success('1.43'), hasImage: async () => success(false), ...(pull && { pull }) };
  const environment = { PATH: `bin:${process.env.PATH}` };
  const node = createBareNode({ ...bucket, transfer: { ...bucket.transfer, list } }, { engine, environment });
  onTestFinished(() => node.close());
  return node;
}

it('runs the setup before the data has arrived, and still gives the program both', async () => {
  const node = nodeWith(() => eventually(() => existsSync(join(node.stateDir, 'ran')), Boolean));
  const setup = `echo the setup > made; touch ${join(node.stateDir, 'ran')}`;
  const workdir = { ...(await uploadWorkdir(bucket, NO_PYTHON)), setup };
  const work = { kind: 'process', command: ['sh', '-c', 'cat made $SYNKTI_DATA_DIR/0/file'] } as const;
  const { tail, events } = await node.run(taskWith({ work, workdir, data: DATA }));
  expect(tail).toBe('the setup\nthe data\n');
  const times = events.flatMap((event) => (event.type === 'task-started' ? [event.start] : []));
  expect(times).toEqual([{ totalMs: expect.any(Number), dataMs: expect.any(Number), packagesMs: expect.any(Number) }]);
});

it('stops the setup if the data fails, and reports the problem of the data', async () => {
  const node = nodeWith(async () => {
    await eventually(() => existsSync(join(node.stateDir, 'ran')), Boolean);
    throw new Error('no such data');
  });
  const setup = `touch ${join(node.stateDir, 'ran')}; exec sleep 100000`;
  const workdir = { ...(await uploadWorkdir(bucket, NO_PYTHON)), setup };
  expect((await node.run(taskWith({ workdir, data: DATA }))).problem).toContain('no such data');
});

it('pulls the image meanwhile, and cancels that if the data fails', async () => {
  let isPulling = false;
  const node = nodeWith(
    async () => {
      await eventually(() => isPulling, Boolean);
      throw new Error('no such data');
    },
    async (_image, _timeoutMs, canceled) => {
      isPulling = true;
      await new Promise((resolve) => canceled?.addEventListener('abort', resolve));
      return failure({ status: 0, message: 'canceled' });
    },
  );
  const { problem, isNodeProblem } = await node.run(taskWith({ work: CONTAINER, data: DATA }));
  expect([problem, isNodeProblem]).toEqual([expect.stringContaining('no such data'), false]);
});

it('makes room for the sum of the folders that are being filled', async () => {
  const root = join(nodeWith(async () => {}).stateDir, 'small');
  const evicted: string[] = [];
  // Half of such a small disk is its reserve.
  const space = async () => ({ freeBytes: 80, bytes: 100 });
  const cache = createFolderCache({ root, space, onEvicted: (folder) => evicted.push(folder) });
  const old = await cache.acquire('old', async ({ folder }) => writeFileSync(join(folder, 'file'), ''), signal);
  cache.release('old');
  await cache.acquire(
    'first',
    async (first) => {
      await first.freeUpSpace(20);
      expect(evicted).toEqual([]);
      await cache.acquire('second', (second) => second.freeUpSpace(20), signal);
    },
    signal,
  );
  expect(evicted).toEqual([old.folder]);
});

it.each([
  ['reports', `echo '{"problem":"packages","python":"3.9"}' > ../python/failure.json`],
  ['only prints, as in a task of 0.10.0', 'echo add: --with conda:python=3.9'],
])('passes on the failure that the installer %s', async (_, command) => {
  const workdir = { ...(await uploadWorkdir(bucket, NO_PYTHON)), setup: `${command}; exit 1` };
  const ended = await nodeWith(async () => {}).run(taskWith({ workdir }));
  expect(ended).toMatchObject({ isOfSetup: true, installer: { problem: 'packages', python: '3.9' } });
});

it('names a program that the node lacks', async () => {
  const work = { kind: 'process', command: ['no-such-program'] } as const;
  expect((await nodeWith(async () => {}).run(taskWith({ work }))).missingProgram).toBe('no-such-program');
});
