/** The room that a node reserves for a peer's task. */
import { expect, it } from 'vitest';
import { leaseKey } from '../../../../tasks/queue/keys.ts';
import { serializeLease } from '../../../../tasks/queue/leases.ts';
import type { PeerView } from '../../../../tasks/worker/port.ts';
import { task } from '../bench.ts';
import { LEASE } from '../samples.ts';
import { Scene } from '../scene.ts';

const PEER: PeerView = {
  id: 'i-2',
  address: { host: '10.0.0.2', port: 7946 },
  leaving: false,
  freeMemoryMiB: 4_000,
  freeGpuMemoryMiB: 0,
  cachedData: [],
};

it.for([
  ['free', ['a', 'b']],
  ['held', ['a']],
] as const)('with the last room reserved for a task whose lease is %s, the node runs %j', ([state, started]) => {
  const scene = new Scene({ memoryMiB: 100 });
  const spec = task('b', { memoryMiB: 100 });
  scene.send({
    type: 'asked',
    connection: 1,
    from: 'i-2',
    note: { type: 'offer', spec, stateMiB: 0, keepMs: 300_000 },
  });
  expect(scene.effects('answer')).toMatchObject([{ note: { type: 'accept' } }]);
  scene.submit(spec);
  const lease = { ...LEASE, id: 'b', state, holder: state === 'held' ? 'i-2' : null, checkpoint: null, attempts: [] };
  scene.s3.put('i-2', leaseKey(spec), serializeLease(lease));
  scene.send({ type: 'work-announced', at: 1_780_000_100 });
  scene.pass(10_000);
  expect(scene.effects('run-task').map((one) => one.spec.id)).toEqual(started);
});

it('a sender withdraws an offer to which it has had no response', () => {
  const scene = new Scene({ memoryMiB: 100 });
  scene.send({ type: 'peers', peers: [PEER] });
  scene.leave();
  scene.pass(1_000);
  const [offer] = scene.effects('ask');
  expect(offer?.note.type).toBe('offer');
  scene.send({ type: 'answered', id: offer?.id ?? 0, note: null });
  expect(scene.effects('ask').map(({ note }) => note.type)).toEqual(['offer', 'release']);
});
