import { cancelTasks } from '@synkti/aws/tasks/end';
import { queueReader } from '@synkti/aws/tasks/reader';
import type { StoreCall } from '@synkti/core/cloud/store-calls';
import { LEASES, OPEN } from '@synkti/core/tasks/queue/keys';
import { Bench } from '@synkti/core/test/tasks/worker/bench';
import { wallMs } from '@synkti/core/time';
import { expect, it } from 'vitest';
import { FakeQueue, NOW_MS, specOf } from './fake-queue.ts';

const PAGE = 1_000;

/** The answer of S3 to a node. */
async function answerOf(queue: FakeQueue, call: StoreCall): Promise<unknown> {
  if (call.op === 'get') return queue.get(call.key);
  if (call.op !== 'list') return { etag: '"1"' };
  const { entries, nowMs, more } = await queue.listSome(call.prefix, { pages: 1, after: call.after ?? '' });
  return { entries: entries.map((one) => ({ ...one, modifiedMs: wallMs(one.modifiedMs) })), nowMs, more };
}

it('needs few requests for 20,000 waiting and 10,000 canceled tasks', async () => {
  const queue = new FakeQueue();
  for (let i = 0; i < 30_000; i++) queue.submit(specOf(`t-${i}`));
  const { tasks } = await queueReader(queue, 60_000).read();
  await cancelTasks(queue, tasks.slice(0, 10_000), NOW_MS);
  expect([queue.keys(OPEN).length, queue.keys(LEASES).length]).toEqual([20_000, 10_000]);

  queue.calls.length = 0;
  const known = await queueReader(queue, 60_000).read();
  expect(known.tasks).toHaveLength(30_000);
  // One listing for each of five folders, and one journal for each 500 canceled tasks.
  expect(queue.calls).toHaveLength(5 + 10_000 / 500);

  const node = new Bench();
  let lists = 0;
  for (let claimed = false; !claimed;) {
    const next = node.take('store')[0]?.call;
    if (next === undefined) {
      node.pass(1_000);
      continue;
    }
    if (next.op === 'list') lists++;
    claimed = next.op === 'put' && next.key.startsWith(LEASES);
    node.answer(next.op, await answerOf(queue, next));
  }
  // Each page is listed once.
  expect(lists).toBeLessThanOrEqual(30_000 / PAGE);
});
