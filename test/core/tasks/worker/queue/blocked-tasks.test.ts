/** What a node does about tasks that are still in a gate. */
import { describe, expect, it } from 'vitest';
import { gateViews } from '../../../../../aws/tasks/blocked.js';
import { blockagesOf, blockageText } from '../../../../../core/tasks/gates/blockage.js';
import { type Batch, type Gate, gateKey } from '../../../../../core/tasks/gates/gate.js';
import { arrayParts } from '../../../../../core/tasks/queue/arrays/arrays.js';
import { BLOCKED, ENDED, LEASES, leaseKey, OPEN } from '../../../../../core/tasks/queue/keys.js';
import { unclaimedLease } from '../../../../../core/tasks/queue/leases.js';
import { MINUTE_MS } from '../../../../../core/units.js';
import { task } from '../bench.js';
import { Scene } from '../scene.js';

/** Adds a gate whose tasks wait for the running task of the scene. */
function block(scene: Scene, id: string, more: Partial<Batch> = {}): string {
  const spec = task(id, { format: 2, requires: ['after'], after: ['a'] });
  const batch: Batch = { task: spec, awaited: [{ id: 'a', run: 1 }], blocked: [[0, 0]], released: [], ...more };
  scene.s3.put('cli', gateKey(batch), JSON.stringify({ format: 1, batches: [batch] }));
  return gateKey(batch);
}

const gateAt = (scene: Scene, key: string): Gate => JSON.parse(scene.s3.objects.get(key)?.body ?? '');
const started = (scene: Scene) => scene.effects('run-task').map(({ spec }) => spec);

describe('a task that an old command line submits with the ID of a blocked one', () => {
  it('never runs, and the blocked task says so and starts in its turn', () => {
    const scene = new Scene({ checkpoint: null });
    const key = block(scene, 'held');
    scene.submit(task('held', { work: { kind: 'process', command: ['other'] } }));
    scene.pass(2 * MINUTE_MS);
    expect(started(scene).map(({ id }) => id)).toEqual(['a']);
    expect([...scene.s3.under(OPEN), ...scene.s3.under(LEASES)].join()).not.toContain('held');
    const gate = gateAt(scene, key);
    const [view] = gateViews(
      key,
      gate,
      blockagesOf(gate.batches, () => null),
      () => true,
    );
    expect(view?.blocked && blockageText(view.blocked)).toMatch(
      /^Another task was submitted with the same ID.*after a\.$/,
    );

    scene.exit(0);
    scene.pass(MINUTE_MS);
    expect(started(scene)[1]).toMatchObject({ id: 'held', work: { command: ['python', 'train.py'] } });
  });

  it('is removed from its array, whose other members run', () => {
    const scene = new Scene({ checkpoint: null }, undefined, { maxTasks: 3 });
    const key = block(scene, 'sweep', { range: [0, 2], blocked: [[0, 2]] });
    for (const [partKey, part] of arrayParts(task('sweep'), [1, 2, 3]))
      scene.s3.put('cli', partKey, JSON.stringify(part));
    scene.submit(task('sweep-7'));
    scene.pass(2 * MINUTE_MS);
    expect(
      started(scene)
        .map(({ id }) => id)
        .sort(),
    ).toEqual(['a', 'sweep-3', 'sweep-7']);
    expect(gateAt(scene, key).batches).toMatchObject([{ blocked: [[0, 2]], refused: [[1, 2]] }]);
  });
});

it('writes the record of a blocked task whose cancellation was interrupted, before the gate forgets the task', () => {
  const scene = new Scene({ checkpoint: null });
  const key = block(scene, 'b');
  const run = { id: 'b', run: 1 };
  const lease = { ...unclaimedLease(run), state: 'canceled', fencingToken: 1, nonce: 'n' };
  scene.s3.put('cli', leaseKey(run), JSON.stringify(lease));
  scene.pass(30 * MINUTE_MS);
  const [journal = ''] = scene.s3.under(ENDED);
  expect(JSON.parse(scene.s3.objects.get(journal)?.body ?? '')).toMatchObject({
    spec: { id: 'b', after: ['a'] },
    lease,
  });
  const written = scene.effects('store').flatMap(({ call }) => (call.op === 'put' ? call.key : []));
  expect(written.filter((one) => one === journal || one === key)).toEqual([journal, key]);
  expect([...scene.s3.under(BLOCKED), ...scene.s3.under(leaseKey(run))]).toEqual([]);
});
