import { expect, it } from 'vitest';
import { canSpareRejectedNodes } from '../../node/release/rejected.ts';
import { findStandIns } from '../../node/scaling/stand-ins.ts';
import { revisionOf } from '../../spec/revision.ts';
import { memberOf, slotLaunchOf, specOf } from '../fixtures.ts';

it('lets the nodes of removed slots agree on the one that stays', () => {
  const live = ['a', 'b', 'c'].map((id, at) => memberOf(id, { slotLaunch: slotLaunchOf(at + 1), workload: 'healthy' }));
  const shared = { spec: specOf({ desired: 1 }), release: { record: null }, gossip: { roster: { live } } };
  expect(live.map(({ id, meta }) => findStandIns({ ...shared, identity: { id }, meta } as never))).toEqual([
    { peers: [], includesSelf: true },
    { peers: ['a'], includesSelf: false },
    { peers: ['a'], includesSelf: false },
  ]);
});

it.each([
  [{}, true],
  [{ kind: 'tasks' }, false],
  [{ replicas: 1 }, false],
])('can spare a rejected node whose workload has %j: %s', (change, expected) => {
  const spec = specOf({ workloads: [{ ...specOf().workloads[0], ...change } as never] });
  const release = { record: { proven: { revision: revisionOf(spec.launch, spec) } } };
  expect(canSpareRejectedNodes({ spec, release } as never)).toBe(expected);
});
