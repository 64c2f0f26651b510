import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { serialQueue } from '../../base/serial-queue.ts';

test('an operation starts after the earlier one has settled, and does not share its failure', async () => {
  const enqueue = serialQueue();
  let hasFirstEnded = false;
  const first = enqueue(async () => {
    await nextTurn();
    hasFirstEnded = true;
    throw new Error('first');
  });
  const second = enqueue(() => hasFirstEnded);
  await expect(first).rejects.toThrow('first');
  expect(await second).toBe(true);
});
