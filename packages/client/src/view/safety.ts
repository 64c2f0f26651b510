/**
 * Runs the safety check from the operator's machine, with data from EC2 and the target groups. Agents also check
 * their free capacity and their tasks.
 */

import {
  checkSafety,
  poolName,
  type SafeNode,
  type SafetyView,
  type VoluntaryDisruption,
} from '@synkti/core/safety/check';
import { baseSlots } from '@synkti/core/spec/on-demand';
import { slotsOf } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import { awaitedSpec, type ClusterView, type NodeRow } from './view.ts';

export interface Safety {
  readonly safe: boolean;
  readonly why: string;
}

export const safe = (why: string): Safety => ({ safe: true, why });
export const unsafe = (why: string): Safety => ({ safe: false, why });

export function safetyView(view: Pick<ClusterView, 'spec' | 'nodes'>, desired = awaitedSpec(view).desired): SafetyView {
  const { spec, nodes } = view;
  const live = nodes.filter(({ condition, node }) => condition !== 'ending' && node.slotLaunch !== null);
  return {
    desired,
    onDemandBase: baseSlots(spec),
    pools: spec.launch.pools.map(poolName),
    admission: spec.policy.admission,
    tasks: [],
    nodes: live.map(asSafe),
  };
}

const asSafe = ({ node, condition }: NodeRow): SafeNode => ({
  id: node.instanceId,
  slot: node.slotLaunch?.slot ?? 0,
  pool: poolName(node),
  lifecycle: node.lifecycle,
  serves: condition === 'serving',
  leaving: condition === 'draining' || condition === 'drained',
  freeMemoryMiB: 0,
  freeGpuMemoryMiB: 0,
  memoryMiB: 0,
  gpuMemoryMiB: 0,
});

const served = (view: SafetyView, slots: ReadonlySet<number>): number =>
  new Set(view.nodes.filter(({ serves, leaving, slot }) => serves && !leaving && slots.has(slot)).map((n) => n.slot))
    .size;

/** Checks a drain that starts before the replacement serves. Until then, the other nodes must handle the load. */
export function checkDrainSafety(row: NodeRow, view: ClusterView): Safety {
  if (view.unknownHealth !== null) return unsafe(view.unknownHealth);
  const before = safetyView(view);
  const { slot = -1 } = row.node.slotLaunch ?? {};
  const rest = { ...before, nodes: before.nodes.filter(({ id }) => id !== row.node.instanceId) };
  const slots = slotsOf(awaitedSpec(view));
  const left = served(rest, slots);
  const others = before.desired - (slots.has(slot) ? 1 : 0);
  const replacement = rest.nodes.some((node) => node.slot === slot && node.serves && !node.leaving);
  if (row.condition === 'serving' && left === 0 && before.desired > 0) {
    return unsafe(
      'No other node serves, so requests would fail and tasks would wait until the replacement serves. To launch the replacement first, use: synkti replace.',
    );
  }
  if (!replacement && left < others) {
    return unsafe(`Only ${servedText(left, before.desired)} without this node. Wait until every other slot serves.`);
  }
  const safetyResult = checkSafety({ type: 'replace', node: row.node.instanceId }, before);
  if (!safetyResult.safe) return unsafe(safetyResult.reason);
  return safe(`${servedText(left, before.desired)} until the replacement serves.`);
}

/**
 * Checks disruptions one after the other, in the order of the agents. Each replacement serves before the old node
 * drains.
 */
export function checkSafetyInOrder(
  act: 'replace' | 'scale-in',
  rows: readonly NodeRow[],
  view: ClusterView,
  requested = view.spec.desired,
): Safety {
  const wanted = requested === view.spec.desired ? awaitedSpec(view) : { desired: requested };
  let now = safetyView(view, wanted.desired);
  if (requested === 0) return safe('The requested size is 0.');
  if (view.unknownHealth !== null) return unsafe(view.unknownHealth);
  for (const { node } of rows) {
    const one: VoluntaryDisruption = { type: act, node: node.instanceId };
    const safetyResult = checkSafety(one, now);
    if (!safetyResult.safe) return unsafe(safetyResult.reason);
    if (act === 'scale-in') now = { ...now, nodes: now.nodes.filter(({ id }) => id !== node.instanceId) };
  }
  return safe(`${servedText(served(now, slotsOf(wanted)), wanted.desired)} throughout.`);
}

export const servedText = (count: number, desired: number): string =>
  `${count} of ${countText(desired, 'slot')} ${count === 1 ? 'serves' : 'serve'}`;
