import { queueReader } from '@synkti/aws/tasks/reader';
import { ARRAY_INDEX_VARIABLE, arrayParts } from '@synkti/core/tasks/queue/arrays/arrays';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { describe, expect, it } from 'vitest';
import { findOtherWork } from '../../src/tasks/repeat/same-work.ts';
import { FakeQueue, leaseOf, specOf } from './fake-queue.ts';

const SWEEP = specOf('sweep', { environment: { SEED: '7' }, workdir: { sha256: 'a'.repeat(64), bytes: 1 } });

async function submit(queue: FakeQueue, change: Partial<TaskSpec>, indexes = [0, 1, 2]) {
  const { tasks } = await queueReader(queue, 60_000).read();
  return findOtherWork(queue, [{ ...SWEEP, ...change }], new Map([['sweep', indexes]]), tasks);
}

describe.each(['open', 'archived'])('a submission for an array whose task is %s', (where) => {
  const queue = new FakeQueue();
  const member = { ...SWEEP, id: 'sweep-0', environment: { ...SWEEP.environment, [ARRAY_INDEX_VARIABLE]: '0' } };
  if (where === 'open') for (const [key, part] of arrayParts(SWEEP, [0])) queue.put(key, JSON.stringify(part));
  else for (const _ of queue.archive(member, leaseOf(member, 'done')));

  it('continues the same work, also with other resources', async () => {
    await expect(submit(queue, { memoryMiB: 4_096, priority: 9 })).resolves.toBeNull();
  });

  it.each<[Partial<TaskSpec>, string]>([
    [{ work: { kind: 'process', command: ['other'] } }, 'command or image'],
    [{ environment: { SEED: '8' } }, 'environment variables'],
    [{ workdir: { sha256: 'b'.repeat(64), bytes: 1 } }, 'files in the working folder'],
    [{ each: { LR: ['1', '2', '3'] } }, 'values of the sweep'],
    [{ data: ['s3://bucket/set'], output: 'out' }, 'data, output folder'],
  ])('rejects other work for an existing index, and accepts it for new ones: %j', async (change, names) => {
    expect((await submit(queue, change))?.differences.join(', ')).toBe(names);
    await expect(submit(queue, change, [1, 2])).resolves.toBeNull();
  });
});

it('an array does not adopt a single task with the ID of one of its tasks', async () => {
  const queue = new FakeQueue();
  queue.submit(specOf('sweep-1'));
  await expect(submit(queue, {})).rejects.toThrow('Task "sweep-1" exists, and is not part of an array "sweep".');
});

it('an array with two kinds of work refuses only the indexes of the other kind', async () => {
  const queue = new FakeQueue();
  const other = { environment: { SEED: '8' } };
  for (const [key, part] of [...arrayParts(SWEEP, [0, 1]), ...arrayParts({ ...SWEEP, ...other }, [2, 3])]) {
    queue.put(key, JSON.stringify(part));
  }
  await expect(submit(queue, other, [2, 3, 4])).resolves.toBeNull();
  expect((await submit(queue, other, [1, 2, 3]))?.existing).toMatchObject([{ id: 'sweep-1' }]);
});
