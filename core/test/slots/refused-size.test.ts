import { describe, expect, it } from 'vitest';
import type { SizeRefusal } from '../../cloud/calls.ts';
import { type InstanceSize, instanceSize } from '../../hardware/instance-sizes.ts';
import { seededRng } from '../../rng.ts';
import { planAttempt } from '../../slots/plan.ts';
import { startProvisioning } from '../../slots/provisioning-state.ts';
import { finalRefusal } from '../../slots/refusal.ts';
import type { RefusalCause } from '../../spec/obstacles.ts';
import { DEFAULT_SCALING, type Spec } from '../../spec/spec.ts';
import { DEFAULT_TASKS } from '../../spec/workloads.ts';
import { monoMs, wallMs } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import { specOf } from '../fixtures.ts';

const [SMALL, LARGE] = ['m7g.large', 'm7g.8xlarge'].map(instanceSize) as [InstanceSize, InstanceSize];
const QUOTA: RefusalCause = { kind: 'quota', code: 'Quota' };
const SHORTAGE: RefusalCause = { kind: 'capacity', code: 'Shortage' };
const DENIAL: RefusalCause = { kind: 'configuration', code: 'Denial' };

function clusterWith(launch: Partial<Spec['launch']>): Spec {
  const base = specOf();
  const pools = ['m7g.large', 'm7g.8xlarge'].map((instanceType) => ({ instanceType, zone: 'a', subnetId: 's' }));
  const scaling = { ...DEFAULT_SCALING, min: 0, max: 9, targets: [{ metric: 'tasks', perNode: 4 }], schedule: [] };
  const workloads = [{ ...DEFAULT_TASKS, kind: 'tasks', name: 'tasks', memoryMiB: null }];
  return { ...base, scaling, workloads, launch: { ...base.launch, pools, onDemandAfter: 3, ...launch } } as never;
}

const recordWith = (answers: Partial<SizeRefusal>) => ({
  slotLaunch: { slot: 0, generation: 1, attempt: 7 },
  refusal: { generation: 1, ...QUOTA, sized: { size: SMALL, atMs: wallMs(0), ...answers } },
});

describe("a slot's size", () => {
  it.each<[Partial<Spec['launch']>, Partial<SizeRefusal>, string | undefined]>([
    [{}, { spot: QUOTA }, undefined],
    [{}, { onDemand: QUOTA }, undefined],
    [{}, { spot: QUOTA, onDemand: QUOTA }, 'Quota'],
    // Larger sizes may have capacity within the quota of the other capacity type.
    [{}, { spot: QUOTA, onDemand: SHORTAGE }, 'Shortage'],
    [{}, { spot: DENIAL }, 'Denial'],
    [{ onDemandAfter: null }, { spot: SHORTAGE }, 'Shortage'],
    [{ onDemandAfter: 0 }, { onDemand: QUOTA }, 'Quota'],
    [{ onDemandAfter: null, onDemandBase: 1 }, { onDemand: QUOTA }, 'Quota'],
  ])('with %j and the answers %j is refused for: %s', (launch, answers, code) => {
    expect(finalRefusal(clusterWith(launch), recordWith(answers), wallMs(0))?.code).toBe(code);
  });

  it('is not refused by the answers of an earlier launch', () => {
    expect(
      finalRefusal(clusterWith({}), recordWith({ spot: QUOTA, onDemand: QUOTA }), wallMs(3 * MINUTE_MS)),
    ).toBeNull();
  });

  it.each([
    ['the same launch', SMALL, 0, 7],
    ['another size', LARGE, 0, 8],
    ['an earlier use of the slot', SMALL, 5 * MINUTE_MS, 8],
  ])('falls back to on-demand only after its own spot attempts: %s', (_, size, nowMs, attempt) => {
    const { slotLaunch, refusal } = recordWith({ size, spot: QUOTA });
    const ctx = { nowMs: monoMs(0), wallMs: wallMs(nowMs), rng: seededRng(1) };
    const claiming = { ...startProvisioning('required', slotLaunch, ctx), stage: 'claim', refusal } as const;
    const planned = planAttempt(
      claiming,
      clusterWith({}),
      () => ({ nodes: [], failedZones: [], purpose: 'fill' }),
      ctx.wallMs,
    );
    expect([planned.plan?.attempt, planned.round?.capacityType]).toEqual([
      attempt,
      attempt === 7 ? 'on-demand' : 'spot',
    ]);
  });
});
