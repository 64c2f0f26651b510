/** A holder also deletes the chunks that earlier ones have left. */
import { expect, it } from 'vitest';
import { play } from './story/play.ts';

it('a task that moves keeps only the objects of its last holder, and those that it still needs', async () => {
  const { s3 } = await play(`
    cluster nodes=2 tasks=1
    aws upload=50ms
    20s submit id=a work=1h checkpoint=2s marker=1s notify=none
    1m deploy template=good
    12m stop
  `);
  const keys = s3.under('tasks/checkpoints/a.1/');
  const holders = keys.map((key) => Number(key.split('/')[3]));
  expect(Math.max(...holders)).toBeGreaterThan(1);
  // One file of the program never changes.
  expect(keys.filter((_, index) => holders[index] === 1)).toEqual([expect.stringContaining('/packs/1-')]);
  expect(keys.length).toBeLessThan(16);
});
