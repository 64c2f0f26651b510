import { describe, expect, it } from 'vitest';
import type { NodeView, SlotRecord } from '../../cloud/calls.ts';
import type { AnyCall } from '../../cloud/fallback-calls.ts';
import { fillRequestedSlot, requestedSlot } from '../../fallback/functions.ts';
import { monoMs } from '../../time.ts';
import { slotLaunchOf } from '../fixtures.ts';
import { ok, play } from './play.ts';
import { node, scene } from './scene.ts';

const others = [node(1), node(2)];

/** Returns the reason, and the slots in which the function launched a node. */
function request(slot: number, nodes: readonly NodeView[], record: Partial<SlotRecord> | null = null) {
  const launched: number[] = [];
  const answer = (call: AnyCall) => {
    switch (call.op) {
      case 'readSlotRecord':
        return ok(record === null ? null : { etag: 'e', ...record });
      case 'readRelease':
        return ok(null);
      case 'launch':
        launched.push(call.request.slotLaunch.slot);
        return ok({ instanceIds: ['i-new'], errors: [] });
      case 'findNodes':
        return ok([node(slot, 2, { instanceId: 'i-new', state: 'pending' })]);
      default:
        return ok({ etag: 'e' });
    }
  };
  const seen = { ...scene([...nodes, ...others]), specChangedMs: scene([]).wallMs };
  const options = { untilMs: monoMs(60_000), configRetryMs: 0, drainDocument: null };
  const { decision } = play(fillRequestedSlot(slot, seen, options), answer).result;
  return [decision.reason, launched];
}

describe('the request of a node to which EC2 denies a launch', () => {
  it.each([
    ['the node drains', [node(0, 1, { phase: 'draining' })]],
    ['the slot is empty', []],
    ['the node terminated', [node(0, 1, { state: 'terminated' })]],
  ])('launches a node if %s', (_, nodes) => {
    expect(request(0, nodes)).toEqual(['launch-denied', [0]]);
  });

  it('launches a node if EC2 does not show yet that the node drains, but the slot record does', () => {
    expect(request(0, [node(0)], { slotLaunch: slotLaunchOf(0, 2) })).toEqual(['launch-denied', [0]]);
  });

  it('launches nothing in a slot that has a node, or that the cluster does not have', () => {
    expect(request(0, [node(0)])).toEqual(['slot-filled', []]);
    expect(request(0, [node(0)], { slotLaunch: slotLaunchOf(0, 1) })).toEqual(['slot-filled', []]);
    const launched = { instanceId: 'i-0-2', atMs: scene([]).wallMs };
    expect(request(0, [node(0)], { slotLaunch: slotLaunchOf(0, 2), launched })).toEqual(['slot-filled', []]);
    expect(request(3, [])).toEqual(['no-slot', []]);
  });

  it('is not confused with events from the queue', () => {
    expect([{ slot: 3 }, { Records: [] }, { slot: '3' }, null].map(requestedSlot)).toEqual([3, null, null, null]);
  });
});
