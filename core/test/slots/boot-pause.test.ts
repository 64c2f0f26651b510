import { expect, it } from 'vitest';
import type { NodeView } from '../../cloud/calls.ts';
import { bootPauseMs, failedBoots } from '../../slots/nodes.ts';
import { wallMs } from '../../time.ts';
import { EPOCH_MS, nodeViewOf, slotLaunchOf } from '../fixtures.ts';

const MINUTE_MS = 60_000;
const POLICY = { bootTimeoutMs: 10 * MINUTE_MS };

/** A node that ended, launched some minutes after the first. */
const ended = (minute: number, change: Partial<NodeView> = {}): NodeView =>
  nodeViewOf(`i-${minute}`, slotLaunchOf(0, minute + 1), {
    state: 'terminated',
    endReason: 'Client.InstanceInitiatedShutdown',
    launchTimeMs: EPOCH_MS + minute * MINUTE_MS,
    ...change,
  });

it('pauses launches longer with each node in a row that could not boot, up to the boot timeout', () => {
  const pauses = [1, 2, 3, 4, 5, 6, 7].map((count) => {
    const nodes = Array.from({ length: count }, (_, n) => ended(n));
    return bootPauseMs(nodes, POLICY, wallMs(nodes.at(-1)?.launchTimeMs ?? 0)) / MINUTE_MS;
  });
  expect(pauses).toEqual([0, 1, 2, 4, 8, 10, 10]);
});

it('counts neither nodes before one that served, nor those that EC2 reclaimed', () => {
  expect(failedBoots([ended(0), ended(1, { phase: 'serving' }), ended(2)]).map((n) => n.instanceId)).toEqual(['i-2']);
  expect(failedBoots([ended(0), ended(1, { endReason: 'Server.SpotInstanceTermination' })])).toEqual([]);
  const running = ended(2, { state: 'running', endReason: null });
  expect(failedBoots([ended(0), ended(1), running])).toHaveLength(2);
  expect(failedBoots([ended(0), ended(1), { ...running, phase: 'serving' }])).toEqual([]);
});

it('ends with time', () => {
  const nodes = [ended(0), ended(1)];
  expect(bootPauseMs(nodes, POLICY, wallMs(EPOCH_MS + 1.5 * MINUTE_MS))).toBe(0.5 * MINUTE_MS);
  expect(bootPauseMs(nodes, POLICY, wallMs(EPOCH_MS + 3 * MINUTE_MS))).toBe(0);
});
