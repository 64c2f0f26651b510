import { describe, expect, it } from 'vitest';
import type { NodeView, Outcome, SlotRecord } from '../../cloud/calls.ts';
import type { LaunchPurpose } from '../../slots/provisioning-state.ts';
import type { Spec } from '../../spec/spec.ts';
import { wallMs } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import { EPOCH_MS, failure, nodeViewOf, slotLaunchOf, specOf } from '../fixtures.ts';
import { NO_RECORD, nodes, ProvisioningRun, WRITTEN } from './provisioning-run.ts';

const node = (slot: number, generation = 1, change: Partial<NodeView> = {}): NodeView =>
  nodeViewOf(`i-${slot}-${generation}`, slotLaunchOf(slot, generation), { phase: 'serving', ...change });
const drains = (cause: string, hasServed = true): Partial<NodeView> => ({
  phase: 'draining',
  drain: { cause, hasServed, deadlineMs: EPOCH_MS + MINUTE_MS },
});
const stuckFor = (minutes: number): Partial<NodeView> => ({
  phase: null,
  launchTimeMs: EPOCH_MS - (10 + minutes) * MINUTE_MS,
});
const ENDED = { phase: null, state: 'terminated', endReason: 'Client.UserInitiatedShutdown' } as const;
const record = (change: Partial<SlotRecord>): Outcome => ({
  ok: true,
  value: { slotLaunch: slotLaunchOf(1), etag: 'e1', ...change },
});

interface Situation {
  readonly spec?: Partial<Spec>;
  readonly purpose?: LaunchPurpose;
  readonly own?: Outcome;
  /** The answer for the record of any other slot. */
  readonly other?: Outcome;
}

/** Returns `launch`, or what the launch for slot 0 waits for. */
function count(listed: readonly NodeView[], situation: Situation = {}): string {
  const { spec = {}, purpose = 'replacement', own = NO_RECORD, other = NO_RECORD } = situation;
  const run = new ProvisioningRun('required', slotLaunchOf(0, 9), specOf({ desired: 2, ...spec }));
  run.provisioning = { ...run.provisioning, purpose, callerId: 'i-0-1' };
  run.next(own);
  if (run.provisioning.stage === 'count') run.step(nodes(...listed));
  while (run.provisioning.stage === 'count') run.step(other);
  return run.provisioning.hold?.cause ?? run.provisioning.stage;
}

describe('the limit on launches', () => {
  const full = [node(0), node(1), node(1, 2), node(5)];

  it('allows a replacement beside each node, whatever the other slots do', () => {
    expect(count([node(0), node(1)], { other: failure('unknown') })).toBe('launch');
  });

  it('allows nothing above twice the size', () => {
    expect(count(full)).toBe('limit');
    expect(count(full, { purpose: 'drain' })).toBe('limit');
    expect(count([node(0), node(1), node(1, 2), node(5, 1, drains('scale-in'))])).toBe('limit');
  });

  it('follows max in a cluster that scales', () => {
    expect(count(full, { spec: { scaling: { max: 3 } as never } })).toBe('launch');
  });

  it('also limits the vCPUs', () => {
    const spec = (totalVCpuMax: number) => ({ scaling: { max: 9, totalVCpuMax, targets: [] } as never });
    const listed = [node(0), node(1), node(5, 1, { instanceType: 'm7g.xlarge' })];
    expect(count(listed, { spec: spec(5) })).toBe('launch');
    expect(count(listed, { spec: spec(4) })).toBe('limit');
  });

  it.each([drains('interruption'), { state: 'shutting-down' } as const])('does not count %o', (change) => {
    expect(count([node(0), node(1), node(1, 2), node(5, 1, change)])).toBe('launch');
  });

  it('never holds back an empty slot, the replacement for a notice, or a user', () => {
    expect(count([node(1), node(2), node(3), node(4), node(5)])).toBe('launch');
    expect(count([...full, node(0, 2, drains('interruption'))])).toBe('launch');
    expect(count(full, { purpose: 'interruption' })).toBe('launch');
    expect(count(full, { purpose: 'operator' })).toBe('launch');
  });

  it('keeps the place of an empty slot', () => {
    expect(count([node(0), node(4), node(5)])).toBe('limit');
  });

  it('lets a fix pass the nodes of removed slots, but no others', () => {
    expect(count(full, { purpose: 'fix' })).toBe('launch');
    expect(count([node(0), node(0, 2), node(1), node(1, 2)], { purpose: 'fix' })).toBe('limit');
  });

  describe('with one place left', () => {
    const listed = [node(0), node(1), node(5)];
    const ago = (minutes: number) => wallMs(EPOCH_MS - minutes * MINUTE_MS);

    it.each([
      ['launch', record({ launched: { instanceId: 'i-1-1', atMs: ago(1) } })],
      ['limit', record({ launched: { instanceId: 'i-1-2', atMs: ago(1) } })],
      ['launch', record({ launched: { instanceId: 'i-1-2', atMs: ago(4) } })],
      ['limit', record({ claim: { by: 'peer', atMs: ago(1) } })],
      ['launch', record({ claim: { by: 'peer', atMs: ago(4) } })],
      ['limit', failure('unknown')],
    ])('results in %s for the other record %j', (result, other) => {
      expect(count(listed, { other })).toBe(result);
    });

    it('counts the last launch of its own slot before EC2 lists it', () => {
      const own = record({ slotLaunch: slotLaunchOf(0, 8), launched: { instanceId: 'i-0-8', atMs: ago(1) } });
      expect(count(listed, { own })).toBe('limit');
    });
  });

  it('makes even a best-effort launch release its claim, and count again after a pause', () => {
    const run = new ProvisioningRun('best-effort', slotLaunchOf(0, 2), specOf({ desired: 2 }));
    run.provisioning = { ...run.provisioning, purpose: 'replacement' };
    run.next(NO_RECORD);
    run.step(nodes(...full));
    expect(run.step(WRITTEN)).not.toHaveProperty('claim');
    expect(run.provisioning.dueMs).toBeGreaterThanOrEqual(2_000);
    run.next(NO_RECORD);
    run.step(nodes(node(0), node(1)));
    expect([run.events, run.provisioning.stage, run.provisioning.hold]).toEqual([['held'], 'launch', null]);
  });

  it('launches nothing while EC2 does not list the nodes', () => {
    const run = new ProvisioningRun('required', slotLaunchOf(0, 2));
    run.provisioning = { ...run.provisioning, purpose: 'replacement' };
    run.next(NO_RECORD);
    run.step(failure('throttle'));
    expect(run.provisioning.stage).toBe('slot-record');
  });
});

describe('a failed node in the slot', () => {
  const spec = { desired: 9 };

  it('holds back the next one, unless it is the first that hangs', () => {
    expect(count([node(0), node(0, 3, stuckFor(1))], { spec })).toBe('launch');
    expect(
      count([node(0), node(0, 2, { ...ENDED, launchTimeMs: EPOCH_MS + 1 }), node(0, 3, stuckFor(1))], { spec }),
    ).toBe('failed-attempt');
    expect(count([node(0), node(0, 2, stuckFor(9)), node(0, 3, stuckFor(1))], { spec })).toBe('failed-attempt');
    expect(count([node(0), node(0, 2, drains('surplus', false))], { spec })).toBe('failed-attempt');
  });

  it('does not if it cannot be removed, if it has served, or if the caller drains', () => {
    expect(count([node(0), node(0, 2, stuckFor(40)), node(0, 3, stuckFor(26))], { spec })).toBe('launch');
    expect(count([node(0), node(0, 2, drains('surplus'))], { spec })).toBe('launch');
    expect(count([node(0), node(0, 2, drains('surplus', false))], { spec, purpose: 'drain' })).toBe('launch');
  });
});
