/** Launches over several pools, and the reconciler's moves between zones. */
import { describe, expect, it } from 'vitest';
import type { LaunchRequest, NodeView, SlotRecord } from '../../cloud/calls.ts';
import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import { planReconciliation, type ReconciliationFacts } from '../../fallback/reconcile.ts';
import { type FillAction, fillSlots } from '../../launches/fill.ts';
import { EMPTY_RECORD } from '../../release/record.ts';
import type { Spec } from '../../spec/spec.ts';
import { monoMs, wallMs } from '../../time.ts';
import { failure, policyOf, slotLaunchOf, specOf } from '../fixtures.ts';
import { ok, play } from './play.ts';
import { ago, inShort, node, sweepFacts } from './scene.ts';

const [A, B] = ['us-east-1a', 'us-east-1b'];
const pools = [A, B].map((zone) => ({ zone, instanceType: 'm7g.large', subnetId: `subnet-${zone.at(-1)}` }));
const launch = { ...specOf().launch, pools, onDemandAfter: 1 };
/** With the default limit on the Spot nodes of a zone. */
const { maxZoneSpotPercent: _, ...limited } = launch;

describe('a launch in slot 0', () => {
  interface Scene {
    readonly kind?: FillAction['kind'];
    readonly nodes?: readonly NodeView[];
    readonly record?: SlotRecord;
    readonly isS3Down?: boolean;
    /** EC2's error for a request, or null if it launches a node. */
    readonly refuse?: (request: string) => AnyOutcome | null;
  }

  /** Returns the requests, such as `0 spot ab`, and the last slot record. */
  function fill({ kind = 'required', nodes = [], record, isS3Down = false, refuse = () => null }: Scene) {
    const sent: string[] = [];
    let stored = record ?? null;
    const text = ({ slotLaunch, capacityType, overrides }: LaunchRequest): string =>
      `${slotLaunch.attempt} ${capacityType} ${overrides.map(({ zone }) => zone.at(-1)).join('')}`;
    const answer = (call: AnyCall): AnyOutcome => {
      if (call.op === 'readSlotRecord') return ok(call.slot === 0 ? stored : null);
      if (call.op === 'writeSlotRecord' && isS3Down) return failure('unknown');
      if (call.op === 'writeSlotRecord') stored = { ...call, etag: 'e' };
      if (call.op !== 'launch') return ok(call.op === 'findNodes' ? [] : call.op === 'readRelease' ? null : stored);
      sent.push(text(call.request));
      return refuse(text(call.request)) ?? ok({ instanceIds: ['i-new'], errors: [] });
    };
    const action = { type: 'fill', kind, slotLaunch: slotLaunchOf(0, 2) } as const;
    play(
      fillSlots([action], specOf({ launch: limited }), { untilMs: monoMs(100_000), configRetryMs: 0, nodes }),
      answer,
    );
    return { sent, stored };
  }

  const lacks = (pattern: RegExp) => (request: string) => (pattern.test(request) ? failure('capacity') : null);

  it('takes spot capacity in another zone with one more call, even with a single spot attempt', () => {
    expect(fill({ refuse: lacks(/ a$/) }).sent).toEqual(['0 spot a', '2 spot b']);
  });

  it('is on-demand only after a request for all pools, and then starts again with its zone', () => {
    expect(fill({ refuse: lacks(/spot/) }).sent).toEqual(['0 spot a', '2 spot b', '4 spot ab', '5 on-demand a']);
  });

  it('skips to all pools after a quota error, and leaves a zone whose subnet is full', () => {
    expect(fill({ refuse: (one) => (one === '0 spot a' ? failure('quota') : null) }).sent[1]).toBe('2 spot ab');
    const full = ok({
      instanceIds: [],
      errors: [{ kind: 'configuration', code: 'InsufficientFreeAddressesInSubnet', message: '' }],
    });
    expect(fill({ refuse: (one) => (one === '0 spot a' ? full : null) }).sent[1]).toBe('2 spot b');
  });

  it('prefers on-demand capacity to a zone that has failed, which remains the last resort', () => {
    const nodes = [node(0, 1, { state: 'terminated', phase: null, endReason: 'Client.InternalError' })];
    const { sent } = fill({ nodes, refuse: lacks(/ b$|on-demand/) });
    expect(sent).toEqual(['0 spot b', '1 on-demand b', '3 on-demand ab', '4 spot b', '6 spot ab']);
  });

  const claimed = { slotLaunch: slotLaunchOf(0, 2), etag: 'x', claim: { by: 'other', atMs: wallMs(0) } };
  const plan = { generation: 2, attempt: 0, zones: [B], without: [], isNarrow: true };

  it('repeats the plan of a claim that it takes over', () => {
    expect(fill({ record: { ...claimed, plan } }).sent).toEqual(['0 spot b']);
  });

  it('asks for all pools after a claim of an earlier release, which may have copied an old plan', () => {
    expect(fill({ record: claimed }).sent).toEqual(['0 spot ab']);
    expect(fill({ record: { ...claimed, plan: { ...plan, generation: 1 } } }).sent).toEqual(['0 spot ab']);
  });

  it('asks for all pools if it cannot store its plan', () => {
    expect(fill({ isS3Down: true }).sent).toEqual(['0 spot ab']);
  });

  it("gives up a move after the emptier zone, and does not use up the slot's spot attempts", () => {
    const { sent, stored } = fill({ kind: 'move', nodes: [node(0), node(1), node(2)], refuse: lacks(/./) });
    expect(sent).toEqual(['0 spot b']);
    expect(stored).toMatchObject({ slotLaunch: { attempt: 2 } });
    expect(stored).not.toHaveProperty('claim');
  });
});

describe('the reconciler', () => {
  const inA = [0, 1, 2].map((slot) =>
    node(slot, 1, { instanceType: `m${slot}.large`, launchTimeMs: ago(3_600_000 - slot) }),
  );
  const plan = (nodes: readonly NodeView[], facts: Partial<ReconciliationFacts> = {}, spec: Partial<Spec> = {}) =>
    inShort(planReconciliation(sweepFacts(nodes, { release: null, ...facts }, { launch, ...spec })).actions);
  const changed = (slot: number, change: Partial<NodeView>) =>
    inA.map((one, i) => (i === slot ? { ...one, ...change } : one));
  const paused = { policy: policyOf({ paused: true }) };

  it('moves the newest node of a zone with too many, but not one of a difference of one', () => {
    expect(plan(inA)).toEqual(['move 2.2']);
    expect(plan(changed(2, { zone: B }))).toEqual([]);
  });

  it('by default takes one node out of a zone that holds all, unless the other zone is broken or avoided', () => {
    expect(plan(inA, {}, { launch: limited })).toEqual(['spread 2.2']);
    const unbooted = node(2, 2, { zone: B, state: 'terminated', phase: null, endReason: 'Client.InternalError' });
    expect(plan([...inA, unbooted], {}, { launch: limited })).toEqual([]);
    expect(plan(inA, { release: { ...EMPTY_RECORD, avoidedZones: [B] } }, { launch: limited })).toEqual([]);
  });

  it('does not move a node whose task requires On-Demand', () => {
    expect(plan(changed(2, { lifecycle: 'on-demand', onDemandWish: 'task' }))).toEqual(['move 1.2']);
  });

  it('moves an on-demand slot if those are not balanced', () => {
    expect(plan(inA, {}, { launch: { ...launch, onDemandBase: 2 } })).toEqual(['move 1.2']);
  });

  it('waits while the imbalance is young, the other zone has failed, or anything else is going on', () => {
    expect(plan(inA.map((one) => ({ ...one, launchTimeMs: ago(60_000) })))).toEqual([]);
    const unbooted = node(2, 2, { zone: B, state: 'terminated', phase: null, endReason: 'Client.InternalError' });
    expect(plan([...inA, unbooted])).toEqual([]);
    expect(plan(changed(0, { blockedDisruption: 'replace: No room.' }))).toEqual([]);
    expect(plan([...inA, node(2, 2, { zone: B, phase: null, launchTimeMs: ago(1_000) })])).toEqual([]);
    expect(plan(changed(0, { workloads: 'former' }))).toEqual([]);
    expect(plan(changed(0, { templateVersion: 2 }), { specChangedMs: wallMs(ago(1_000)) })).toEqual([]);
    expect(plan(inA, {}, paused)).toEqual([]);
    expect(plan(inA, { release: undefined })).toEqual([]);
    expect(plan(inA, {}, { launch: { ...launch, balanceZones: false } })).toEqual([]);
  });

  it('moves no node into an avoided zone, and replaces one that is in it, also during a pause', () => {
    const release = { ...EMPTY_RECORD, avoidedZones: [B] };
    expect(plan(inA, { release })).toEqual([]);
    expect(plan(changed(1, { zone: B }), { release }, paused)).toEqual(['required 1.2']);
    expect(plan(changed(1, { zone: B }), { release: { ...release, avoidedZones: [A, B] } })).toEqual([]);
  });

  it('starts to empty an avoided zone with its lowest slot, as the agents do', () => {
    const release = { ...EMPTY_RECORD, avoidedZones: [A] };
    expect(plan(changed(0, { zone: B }).toReversed(), { release })).toEqual(['required 1.2']);
  });
});
