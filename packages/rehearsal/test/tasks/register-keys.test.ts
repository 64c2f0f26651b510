import { saveCostKey } from '@synkti/core/stored/tasks/last-upload';
import { detailsKey } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { statesKey } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { contentKey, manifestKey } from '@synkti/core/tasks/queue/keys';
import { expect, it } from 'vitest';
import { Register } from '../../src/tasks/register.ts';

it('knows all objects that a node writes for a checkpoint, and no others', () => {
  const task = { id: 'a', run: 1 };
  const manifest = manifestKey(task, 1, 1);
  const known = [
    manifest,
    detailsKey(manifest),
    statesKey(manifest),
    saveCostKey(manifest),
    contentKey(task, 1, 1, 'ab'),
  ];
  const register = new Register('bucket');
  for (const key of [...known, `${manifest}.old`]) {
    const change = { type: 'put', bucket: 'bucket', key, atMs: 0, by: { kind: 'node', instanceId: 'i-1' } };
    register.observe({ type: 'object', change } as Parameters<Register['observe']>[0]);
  }
  expect(register.writes).toHaveLength(known.length);
  expect(register.problems).toEqual([`${manifest}.old is not the key of a task`]);
});
