import { expect, it } from 'vitest';
import { checkpointPrefix, LEASES } from '../../../../tasks/queue/keys.ts';
import type { Lease } from '../../../../tasks/queue/task.ts';
import { Bench, text } from '../bench.ts';
import { LEASE } from '../samples.ts';

it.each([
  ['is done with an output', true, { state: 'done', output: { fencingToken: 1, files: 1, bytes: 1 } }],
  ['is done, and has no output folder', true, { state: 'done' }],
  ['is done with an empty output', false, { state: 'done', output: { fencingToken: 1, files: 0, bytes: 0 } }],
  [
    'is done with a part of its output',
    false,
    { state: 'done', output: { fencingToken: 1, files: 1, bytes: 1, omitted: 1 } },
  ],
  ['has failed', false, { state: 'failed' }],
])('the checkpoints of a leftover lease whose task %s are deleted: %s', (_, areDeleted, change) => {
  const bench = new Bench();
  const calls = () => bench.take('store').map(({ call }) => call);
  for (let seconds = 1; !calls().some(({ op }) => op === 'get'); seconds++) {
    expect(seconds).toBeLessThan(900);
    const list = calls().find((call) => call.op === 'list');
    if (list === undefined) bench.pass(1_000);
    else if (list.prefix === LEASES) bench.leases(60_000 + seconds * 1_000, 'a.1');
    else bench.open();
  }
  bench.answer('get', text({ ...LEASE, holder: null, ...change } as Lease));
  const prefix = checkpointPrefix({ id: 'a', run: 1 });
  expect(bench.take('log').find(({ code }) => code === 'lease-orphaned')?.fields).toMatchObject({
    state: change.state,
  });
  expect(calls().some((call) => call.op === 'list' && call.prefix === prefix)).toBe(areDeleted);
});
