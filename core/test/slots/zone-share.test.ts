/** The launches of a cluster whose zones have shares. test/dst/stories/zone-share.txt has the agents' part. */
import { describe, expect, it } from 'vitest';
import type { CloudErrorKind, LaunchRequest, NodeView, SlotRecord } from '../../cloud/calls.ts';
import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import { evaluateInterruption } from '../../fallback/decisions.ts';
import { planReconciliation } from '../../fallback/reconcile.ts';
import { handoverTimeoutMs } from '../../fallback/terminations.ts';
import { type FillAction, fillSlots } from '../../launches/fill.ts';
import { nextSlotLaunch } from '../../slots/nodes.ts';
import { withoutZones } from '../../slots/zone-share.ts';
import type { Spec } from '../../spec/spec.ts';
import { zoneSpotLimit } from '../../spec/zone-share.ts';
import { after, monoMs } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import { ok, play } from '../fallback/play.ts';
import { ago, inShort, node, scene, sweepFacts } from '../fallback/scene.ts';
import { at, failure, slotLaunchOf, specOf } from '../fixtures.ts';

const pools = [...'abc'].map((zone) => ({ zone, instanceType: 'm7g.large', subnetId: `subnet-${zone}` }));
const shared = (desired: number, maxZoneSpotPercent: number, launch: Partial<Spec['launch']> = {}): Spec =>
  specOf({ desired, launch: { ...specOf().launch, pools, maxZoneSpotPercent, ...launch } });

/** `a` is a Spot node in that zone, and `A` an On-Demand node. */
const placed = (letter: string, slot: number, generation = 1, change: Partial<NodeView> = {}): NodeView =>
  node(slot, generation, {
    zone: letter.toLowerCase(),
    instanceType: 'm7g.large',
    lifecycle: letter === letter.toLowerCase() ? 'spot' : 'on-demand',
    launchTimeMs: ago(60 * MINUTE_MS - slot),
    ...change,
  });
const nodesIn = (letters: string): NodeView[] => [...letters].map((letter, slot) => placed(letter, slot));

/** S3 with conditional writes, and an EC2 that lists no new node yet. */
class Aws {
  readonly records = new Map<number, SlotRecord>();
  readonly requests: LaunchRequest[] = [];
  launched = '';
  spotZones = 'abc';
  refusesOnDemand: CloudErrorKind | null = null;
  unreadable: number | null = null;
  #writes = 0;

  readonly answer = (call: AnyCall): AnyOutcome => {
    if (call.op === 'readSlotRecord')
      return call.slot === this.unreadable ? failure('unknown') : ok(this.records.get(call.slot) ?? null);
    if (call.op === 'launch') return this.#launch(call.request);
    if (call.op !== 'writeSlotRecord') return ok(call.op === 'findNodes' ? [] : null);
    if (call.etag !== (this.records.get(call.slot)?.etag ?? null)) return failure('conflict');
    const etag = String(++this.#writes);
    this.records.set(call.slot, { ...call, etag });
    return ok({ etag });
  };

  #launch(request: LaunchRequest): AnyOutcome {
    this.requests.push(request);
    const isSpot = request.capacityType === 'spot';
    if (!isSpot && this.refusesOnDemand !== null) return failure(this.refusesOnDemand);
    const pool = request.overrides.find(({ zone }) => !isSpot || this.spotZones.includes(zone));
    if (pool === undefined) return failure('capacity');
    this.launched = [...this.launched, isSpot ? pool.zone : '$'].sort().join('');
    return ok({ instanceIds: [`i-${request.token}`], errors: [] });
  }

  fill(spec: Spec, slots: readonly number[], nodes: readonly NodeView[] = [], action: Partial<FillAction> = {}) {
    const actions = slots.map(
      (slot): FillAction => ({ type: 'fill', kind: 'required', slotLaunch: nextSlotLaunch(slot, nodes), ...action }),
    );
    return play(fillSlots(actions, spec, { untilMs: monoMs(100_000), configRetryMs: 0, nodes }), this.answer);
  }
}
const awsWith = (change: Partial<Aws> = {}): Aws => Object.assign(new Aws(), change);

it.each([
  [4, 25, 1],
  [7, 25, 1],
  [8, 25, 2],
  [2, 1, 1],
  [100, 29, 29],
  [1, 25, null],
  [4, 100, null],
])('of %i slots, %i percent let a zone hold %s', (desired, percent, limit) => {
  expect(zoneSpotLimit(shared(desired, percent))).toBe(limit);
});

it('has no limit in a spec that the construct would refuse', () => {
  expect(zoneSpotLimit(shared(4, 25, { onDemandAfter: null }))).toBeNull();
  expect(zoneSpotLimit({ ...shared(4, 25), workloads: [{ kind: 'tasks' }] })).toBeNull();
});

describe('without the option', () => {
  const workloads = [{ kind: 'process', port: 80 }];
  const limit = (desired: number, launch: object = {}, more: object = {}, closedZones: string[] = []) =>
    zoneSpotLimit({ desired, launch: { pools, onDemandAfter: 3, ...launch }, workloads, ...more }, closedZones);

  it('a zone holds all nodes of a service but one', () => {
    expect([limit(1), limit(2), limit(3), limit(500)]).toEqual([null, 1, 2, 499]);
    expect([limit(3, {}, {}, ['a']), limit(3, {}, {}, ['a', 'b'])]).toEqual([2, null]);
  });

  it.each([
    { maxZoneSpotPercent: 100 },
    { balanceZones: false },
    { onDemandAfter: null },
    { onDemandAfter: 0 },
    { onDemandBase: 1 },
    { pools: pools.slice(0, 1) },
  ])('%j turns the limit off', (launch) => {
    expect(limit(3, launch)).toBeNull();
  });

  it('a workload without a port has no limit', () => {
    expect(limit(3, {}, { workloads: [{ kind: 'process', port: null }, { kind: 'tasks' }] })).toBeNull();
  });
});

it('merges requests that become equal, but keeps each part of a large one', () => {
  const [narrow, wide] = [
    { zones: ['a'], without: [] },
    { zones: ['a', 'b'], without: ['m7g.large in b'] },
  ];
  expect(withoutZones([narrow, wide], ['b'])).toEqual([narrow]);
  expect(withoutZones([wide, wide], ['b'])).toEqual([narrow, narrow]);
});

describe('launches', () => {
  it.each([
    [4, 25, 'abc', '$abc'],
    [7, 25, 'abc', '$$$$abc'],
    [8, 25, 'abc', '$$aabbcc'],
    [12, 25, 'abc', '$$$aaabbbccc'],
    [4, 25, 'b', '$$$b'],
    [4, 50, 'c', '$$cc'],
    [6, 50, 'ac', 'aaaccc'],
  ])(
    '%i slots with %i percent that start together, with Spot in %s, get %s',
    (desired, percent, spotZones, launched) => {
      const aws = awsWith({ spotZones });
      aws.fill(shared(desired, percent), [...Array(desired).keys()]);
      expect(aws.launched).toBe(launched);
    },
  );

  it('counts a node that only its record shows, until its boot timeout', () => {
    const aws = awsWith({ spotZones: 'a' });
    aws.fill(shared(4, 25), [0]);
    aws.fill(shared(4, 25), [1]);
    expect(aws.launched).toBe('$a');
    const record = aws.records.get(0) as SlotRecord;
    const atMs = after(at(0).wallMs, -specOf().policy.bootTimeoutMs);
    aws.records.set(0, { ...record, launched: { instanceId: 'i-lost', atMs } });
    aws.fill(shared(4, 25), [2]);
    expect(aws.launched).toBe('$aa');
  });

  it('counts a node and its successor once', () => {
    const aws = awsWith({ spotZones: 'a' });
    aws.fill(shared(4, 50), [1], [placed('a', 0), placed('a', 0, 2), placed('a', 1)], { kind: 'renew' });
    expect(aws.launched).toBe('a');
  });

  it.each(['required', 'best-effort', 'renew'] as const)(
    'a %s launch asks only for On-Demand if all zones are full',
    (kind) => {
      const aws = awsWith();
      const { tookMs } = aws.fill(shared(4, 25), [3], nodesIn('abc'), { kind });
      expect(aws.requests.map(({ capacityType }) => capacityType)).toEqual(['on-demand']);
      expect(tookMs).toBeLessThan(1_000);
    },
  );

  it('tries Spot only once after a notice, if a zone is full', () => {
    const [hurried, patient] = [awsWith({ spotZones: 'bc' }), awsWith({ spotZones: 'bc' })];
    hurried.fill(shared(3, 34), [0], nodesIn('abc').slice(1), { isForNotice: true });
    patient.fill(shared(3, 34), [0], nodesIn('abc').slice(1));
    expect([hurried.requests.length, patient.requests.length]).toEqual([2, 3]);
    expect(hurried.launched + patient.launched).toBe('$$');
  });

  it.each(['capacity', 'quota', 'configuration'] as const)(
    'exceeds the share if On-Demand fails with %s',
    (refusesOnDemand) => {
      const aws = awsWith({ refusesOnDemand });
      aws.fill(shared(4, 25), [3], nodesIn('abc'));
      expect(aws.launched).toMatch(/^[abc]$/);
    },
  );

  it('never makes the On-Demand base Spot', () => {
    const aws = awsWith({ refusesOnDemand: 'quota' });
    aws.fill(shared(4, 25, { onDemandBase: 1 }), [0]);
    expect(aws.launched).toBe('');
  });

  it('does not wait for a record that cannot be read', () => {
    const aws = awsWith({ unreadable: 1 });
    expect(aws.fill(shared(4, 25), [0]).tookMs).toBeLessThan(1_000);
    expect(aws.launched).toBe('a');
  });

  it('reads no other record and stores no more than before without a limit', () => {
    const aws = awsWith();
    const { ops } = aws.fill(shared(3, 100), [0]);
    expect(ops.filter((op) => op === 'readSlotRecord')).toHaveLength(1);
    expect(aws.records.get(0)).not.toHaveProperty('plan');
  });

  it('gives up a return whose place another launch has taken, and releases its claim', () => {
    const aws = awsWith();
    aws.fill(shared(4, 25), [2], nodesIn('abCA'), { kind: 'return' });
    const { result } = aws.fill(shared(4, 25), [3], nodesIn('abCA'), { kind: 'return' });
    expect(aws.launched).toBe('c');
    expect(result).toMatchObject([{ instanceId: null, error: null, optional: true }]);
    expect(aws.records.get(3)).toMatchObject({ slotLaunch: slotLaunchOf(3, 2) });
    expect(aws.records.get(3)).not.toHaveProperty('claim');
  });

  it.each([
    ['abc', null, 'c'],
    ['ab', null, '$'],
    ['ab', 'quota', ''],
  ] as const)(
    'corrects an excess with Spot in %s, if On-Demand fails with %s',
    (spotZones, refusesOnDemand, launched) => {
      const aws = awsWith({ spotZones, refusesOnDemand });
      aws.fill(shared(3, 34), [2], nodesIn('aba'), { kind: 'spread' });
      expect(aws.launched).toBe(launched);
    },
  );
});

describe('the functions', () => {
  const plan = (nodes: readonly NodeView[], spec: Spec) =>
    planReconciliation({ ...sweepFacts(nodes, {}, spec), release: null });

  it.each([
    ['abcA', []],
    ['abCA', ['return 2.2']],
    ['abca', ['spread 3.2']],
    ['abcAA', []],
  ])('plan for the nodes %s', (letters, actions) => {
    expect(inShort(plan(nodesIn(letters), shared(letters.length, 25)).actions)).toEqual(actions);
  });

  it('count as excess only what neither the share nor the base explains', () => {
    const excess = (nodes: readonly NodeView[], onDemandBase = 0) =>
      plan(nodes, shared(4, 25, { onDemandBase })).counts.excess;
    expect(excess(nodesIn('aBCA'))).toBe(0);
    expect(excess(nodesIn('ABCA'), 1)).toBe(3);
    expect(excess([...nodesIn('abCA'), placed('c', 2, 2)])).toBe(0);
    expect(excess([...nodesIn('abcA'), placed('c', 2, 2)])).toBe(1);
    expect(plan(nodesIn('abC'), specOf()).counts).not.toHaveProperty('excess');
  });

  it('replace an interrupted successor only if the On-Demand node cannot stay', () => {
    const fills = (old: Partial<NodeView>, spec = shared(3, 34)): number => {
      const next = placed('c', 2, 2);
      const cluster = scene([...nodesIn('ab'), placed('C', 2, 1, old), next], spec);
      const { actions } = evaluateInterruption('interruption', next.instanceId, cluster, false);
      return actions.filter(({ type }) => type === 'fill').length;
    };
    expect(fills({})).toBe(0);
    expect([fills({ phase: 'draining' }), fills({ crashLoop: 'api' }), fills({ templateDigest: 'old' })]).toEqual([
      1, 1, 1,
    ]);
    expect(fills({}, specOf())).toBe(1);
  });

  it('leave an On-Demand node the time of the probation', () => {
    const lan = { gossip: { ...specOf().gossip, preset: 'lan' } } as const;
    const extraMs = (letter: string): number =>
      handoverTimeoutMs(placed(letter, 0), { ...shared(3, 34), ...lan }) -
      handoverTimeoutMs(placed(letter, 0), specOf(lan));
    expect([extraMs('A'), extraMs('a')]).toEqual([15 * MINUTE_MS, 0]);
  });
});
