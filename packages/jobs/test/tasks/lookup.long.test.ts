/** Runs the built CLI with a local S3, in which many tasks have ended. */

import { updateIndex } from '@synkti/aws/tasks/index-update';
import { type Ended, Run } from '@synkti/cli/test/spawn';
import { OPEN } from '@synkti/core/tasks/queue/keys';
import { sizeOf } from '@synkti/testing/campaign';
import { expect, it, onTestFinished } from 'vitest';
import type { TestBucket } from './bucket.ts';
import { environmentOf, startCluster } from './idle-cluster.ts';
import { addHistory, countRequests, lookups } from './long-history.ts';

/** Each call starts a process, which can be slow on a busy machine. */
const timeout = 600_000;

async function clusterWith(ended: number) {
  const bucket: TestBucket = await startCluster();
  onTestFinished(() => bucket.close());
  await addHistory(bucket, 0, ended);
  async function run(command: string): Promise<Ended> {
    const started = new Run(command.split(' '), environmentOf(bucket));
    return started.ended.finally(() => started.cleanUp());
  }
  return { bucket, synkti: (command: string) => countRequests(bucket, () => run(command)) };
}

const MANY = sizeOf(10_000);

it(`commands need as many requests after ${MANY} tasks as after 1000`, { timeout }, async () => {
  const counts: number[][] = [];
  for (const ended of [1_000, MANY]) {
    const { bucket, synkti } = await clusterWith(ended);
    await updateIndex(bucket.store);
    const requests: number[] = [];
    for (const [command, code] of lookups('new')) {
      const end = await synkti(command);
      expect(end, command).toMatchObject({ code });
      // A submission that goes through also reserves its ID with three requests, and checks it again with five.
      expect(end.requests, command).toBeLessThanOrEqual(command.startsWith('submit') && code === 0 ? 20 : 15);
      requests.push(end.requests);
    }
    counts.push(requests);
  }
  expect(counts[1]).toEqual(counts[0]);
});

it('the first command builds the index that an older cluster lacks', { timeout }, async () => {
  const { synkti } = await clusterWith(300);
  const [first, second] = [await synkti('tasks logs job-42'), await synkti('tasks logs job-44')];
  expect([first.out, second.out]).toEqual(['result 42\n', 'result 44\n']);
  expect(first.requests).toBeGreaterThan(300);
  expect(second.requests).toBeLessThanOrEqual(12);
});

it('list, logs, and cancel take many IDs', { timeout }, async () => {
  const { synkti } = await clusterWith(4);
  await synkti('submit --id open -- true');
  const listed = await synkti('tasks list open job-2 nothing sweep --json --ignore-unknown');
  expect(listed.code).toBe(0);
  expect(JSON.parse(listed.out)).toMatchObject({
    tasks: [{ id: 'open', state: 'waiting', exitCode: null }, { id: 'job-2' }, { id: 'sweep-1' }, { id: 'sweep-3' }],
    unknown: ['nothing'],
  });
  expect((await synkti('tasks list nothing --ignore-unknown')).out).toBe('Not found: nothing\n');
  expect(await synkti('tasks logs sweep open job-0')).toMatchObject({
    code: 0,
    out: 'sweep-1: result 1\nsweep-3: result 3\njob-0: result 0\n',
    err: 'Task "open" has no log because it has not run yet.\n',
  });
  expect((await synkti('tasks logs sweep --json')).out).toContain('{"id":"sweep-3","run":1,"text":"result 3"}\n');
  expect(await synkti('tasks logs sweep -f')).toMatchObject({ code: 2, err: expect.stringContaining('for one task') });
  expect(await synkti('tasks cancel open nothing')).toMatchObject({ code: 2, out: '' });
  const canceled = await synkti('tasks cancel open nothing --json --ignore-unknown');
  expect(canceled.code).toBe(0);
  expect(JSON.parse(canceled.out)).toMatchObject({ tasks: [{ id: 'open', type: 'canceled' }], unknown: ['nothing'] });
});

it('logs -f reports a task that is deleted meanwhile', { timeout }, async () => {
  const { bucket, synkti } = await clusterWith(0);
  await synkti('submit --id open -- true');
  const run = new Run(['tasks', 'logs', '-f', 'open'], environmentOf(bucket));
  onTestFinished(() => run.cleanUp());
  await expect.poll(() => run.err, { timeout }).toContain('open');
  await bucket.store.remove((await bucket.store.list(OPEN)).entries.map(({ key }) => key));
  expect(await run.ended).toMatchObject({ code: 1, err: expect.stringContaining('open (deleted)') });
});
