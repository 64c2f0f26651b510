/** What the commands do and say while a quota refuses the nodes of a large task. */

import type { LaunchRefusal } from '@synkti/core/cloud/calls';
import { instanceSize } from '@synkti/core/hardware/instance-sizes';
import { success } from '@synkti/core/result';
import { DEFAULT_SCALING, type Spec } from '@synkti/core/spec/spec';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { specOf } from '@synkti/core/test/fixtures';
import { describe, expect, it } from 'vitest';
import { handedOver } from '../src/change/drain.ts';
import { pickNode } from '../src/change/pick.ts';
import { rolled } from '../src/change/update.ts';
import type { Facts } from '../src/doctor/gather.ts';
import { checkNodes } from '../src/doctor/traffic-checks.ts';
import { checkDrainSafety, checkSafetyInOrder } from '../src/view/safety.ts';
import type { ClusterView } from '../src/view/view.ts';
import { idOf, NOW_MS, opsNode, view } from './scene.ts';

const SPOT = { kind: 'quota', code: 'MaxSpotInstanceCountExceeded' } as const;
const ON_DEMAND = { kind: 'quota', code: 'VcpuLimitExceeded' } as const;
const size = instanceSize('m7g.2xlarge');
const { launch } = specOf();
const SIZED = {
  desired: 3,
  launch: {
    ...launch,
    pools: ['m7g.large', 'm7g.2xlarge'].map((instanceType) => ({ ...launch.pools[0], instanceType })),
  },
  workloads: [{ ...DEFAULT_TASKS, name: 'tasks', kind: 'tasks', targetGroupArns: [] }],
  scaling: { ...DEFAULT_SCALING, min: 0, max: 9, targets: [{ metric: 'tasks', perNode: 4 }], schedule: [] },
  slotSizes: { 2: size },
} as unknown as Spec;
const REFUSED = { ...SIZED, refusedSizes: [{ ...SPOT, size, sinceMs: NOW_MS, atMs: NOW_MS }] } as unknown as Spec;
const TWO = [opsNode(0), opsNode(1)];

const refusing = (slot: number, refusal: object) => ({
  slotRecords: new Map([[slot, { slot, generation: 1, attempt: 4 }]]),
  refusals: new Map([[slot, { refusal: { generation: 1, ...refusal } as LaunchRefusal, hasLaunched: false }]]),
});
const doctor = (of: ClusterView): string[] =>
  checkNodes({ view: success(of), spec: of.spec } as Facts).map(({ level, text }) => `${level}: ${text}`);

describe('a slot that only asks for a refused size', () => {
  const now = view(TWO, {}, REFUSED);

  it('blocks no drain, unlike a slot whose node is on its way', () => {
    const why = '1 of 2 slots serves until the replacement serves.';
    expect(checkDrainSafety(pickNode('0', now), now)).toEqual({ safe: true, why });
    const launching = view(TWO, {}, SIZED);
    expect(checkDrainSafety(pickNode('0', launching), launching).safe).toBe(false);
  });

  it('holds up no replacement and no update', () => {
    const why = '2 of 2 slots serve throughout.';
    expect(checkSafetyInOrder('replace', [pickNode('0', now)], now)).toEqual({ safe: true, why });
    expect(rolled(now).done).toBe(true);
    expect(rolled(view(TWO, {}, SIZED)).done).toBe(false);
  });

  it('appears in doctor with its quotas', () => {
    expect(doctor(now)).toContain(
      'warning: The spot and on-demand quotas of the account allow no new node with 8 vCPUs (MaxSpotInstanceCountExceeded). Request an increase in Service Quotas.',
    );
  });
});

describe('a slot whose launches fail', () => {
  it('appears in doctor with the codes of EC2', () => {
    const sized = { size, atMs: NOW_MS, spot: SPOT, onDemand: ON_DEMAND };
    expect(doctor(view(TWO, refusing(2, { ...ON_DEMAND, sized }), SIZED))[0]).toBe(
      'problem: Slot 2: No node. The spot and on-demand quotas of the account allow no new node with 8 vCPUs (MaxSpotInstanceCountExceeded, VcpuLimitExceeded). Request an increase in Service Quotas.',
    );
    expect(doctor(view([], refusing(0, { kind: 'configuration', code: 'Blocked' }), { desired: 1 }))).toEqual([
      'problem: The only slot does not serve.',
      'problem: Slot 0: No node. EC2 refuses to launch a node (Blocked).',
    ]);
  });

  it('appears in doctor only once if its size counts as refused too', () => {
    const sized = { size, atMs: NOW_MS, spot: SPOT, onDemand: ON_DEMAND };
    const texts = doctor(view(TWO, refusing(2, { ...ON_DEMAND, sized }), REFUSED));
    expect(texts.filter((text) => text.includes(SPOT.code))).toHaveLength(1);
  });

  it('explains the wait of a drain, which ends if the cluster drops the slot', () => {
    const old = pickNode('1', view(TWO, {}, SIZED));
    expect(handedOver(old, view([opsNode(0)], refusing(1, ON_DEMAND), SIZED), false).text).toContain(
      `${idOf(1)} terminated, no replacement yet. The on-demand quota of the account allows no new node`,
    );
    expect(handedOver(old, view([opsNode(0)], {}, { ...SIZED, desired: 1 }), false).done).toBe(true);
  });
});
