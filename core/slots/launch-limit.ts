/**
 * The hard limit on launches: no launch brings the cluster above twice its most nodes, or twice its most vCPUs. That
 * leaves room for one replacement beside each node. Two kinds of launch never wait for the limit, because a slot would
 * be out of service meanwhile: the replacement of a node with an interruption notice, and the launch for an empty slot.
 * One repair at a time may exceed it too.
 *
 * Callers launch for different slots at the same time, and EC2 lists a new instance only after a while. So a count first
 * assumes that every other slot has one more instance than EC2 lists. Only if that leaves no room does the caller read
 * the records of those slots, until enough of them show no launch. Each caller claims its own record before it counts,
 * so of two that compete for the last place, at least one sees the other.
 */

import type { LaunchedNode, NodeView, SlotRecord } from '../cloud/calls.ts';
import { instanceSize, unknownSize } from '../hardware/instance-sizes.ts';
import { typesOfSlot } from '../sizes/node-sizes.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import { sumOf } from '../sum.ts';
import type { WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';
import { bySlot, hasNotice, isLiveNode, needsRepair } from './nodes.ts';

/** The limit is this multiple of the cluster's size. */
export const LIMIT_FACTOR = 2;
/** EC2 lists an instance within this time after its launch. AWS's own tests wait for up to three minutes. */
const LISTED_WITHIN_MS = 3 * MINUTE_MS;

/** A number of instances, and their vCPUs. */
export interface Amount {
  readonly nodes: number;
  readonly vCpus: number;
}

export const launchLimit = ({ scaling, desired }: Pick<Spec, 'scaling' | 'desired'>): Amount => ({
  nodes: LIMIT_FACTOR * (scaling?.max ?? desired),
  vCpus: LIMIT_FACTOR * (scaling?.totalVCpuMax ?? Number.POSITIVE_INFINITY),
});

/** True if the instance counts toward the limit. A node that drains without a notice does, because it may take hours. */
export const isCounted = (node: NodeView): boolean => isLiveNode(node) && !hasNotice(node);

/** What a caller knows about the room for its launch. */
export interface Census {
  /** The room that remains after the launch if each of the `doubtful` slots launches too. It can be negative. */
  readonly room: Amount;
  /** The other slots whose records may show that they launch nothing. */
  readonly doubtful: readonly number[];
  /** True if the room is that for a repair beyond the limit. */
  readonly isForRepair?: true;
}

/**
 * Counts the instances for a launch in a slot. Returns null if the slot is empty, so that the limit does not apply.
 * @param former the slot's previous launch, which EC2 may not list yet
 */
export function takeCensus(
  spec: Spec,
  slot: number,
  nodes: readonly NodeView[],
  former: LaunchedNode | undefined,
  wallMs: WallMs,
): Census | null {
  const counted = nodes.filter(isCounted);
  const countedIn = bySlot(counted);
  const isFormerUnlisted = isUnlisted(former, nodes, wallMs);
  if (countedIn(slot).length === 0 && !isFormerUnlisted) return null;
  const slots = [...slotsOf(spec)];
  const listed = { nodes: counted.length, vCpus: sumOf(counted, (node) => vCpusOf(node.instanceType)) };
  const unlisted = nextNodes(spec, isFormerUnlisted ? [...slots, slot] : slots);
  return {
    room: plus(plus(launchLimit(spec), listed, -1), unlisted, -1),
    // An empty slot launches without a count, so its place stays reserved.
    doubtful: slots.filter((other) => other !== slot && countedIn(other).length > 0),
  };
}

/** The census for a repair that the limit has no room for. It has one place, which another slot's repair or launch takes. */
export function takeRepairCensus(spec: Spec, slot: number, nodes: readonly NodeView[]): Census {
  const countedIn = bySlot(nodes.filter(isCounted));
  const others = [...slotsOf(spec)].filter((other) => other !== slot && countedIn(other).length > 0);
  const repairs = others.filter((other) => countedIn(other).length > 1 && countedIn(other).some(needsRepair));
  return { room: { nodes: -others.length - repairs.length, vCpus: 0 }, doubtful: others, isForRepair: true };
}

export const hasRoom = ({ room }: Pick<Census, 'room'>): boolean => room.nodes >= 0 && room.vCpus >= 0;

/** True if the records of the doubtful slots could still show that there is room. */
export const mayHaveRoom = ({ room, doubtful }: Census, spec: Spec): boolean =>
  hasRoom({ room: plus(room, nextNodes(spec, doubtful)) });

/** Removes the first doubtful slot. Its place becomes free if `isIdle` is true. */
export const withoutFirstDoubt = ({ room, doubtful, ...rest }: Census, isIdle: boolean, spec: Spec): Census => ({
  ...rest,
  room: isIdle ? plus(room, nextNodes(spec, doubtful.slice(0, 1))) : room,
  doubtful: doubtful.slice(1),
});

/** True if the record shows neither a launch in progress nor a new instance that the listing lacks. */
export function showsNoLaunch(record: SlotRecord | null, nodes: readonly NodeView[], wallMs: WallMs): boolean {
  const isClaimed = record?.claim !== undefined && wallMs - record.claim.atMs < LISTED_WITHIN_MS;
  return !isClaimed && !isUnlisted(record?.launched, nodes, wallMs);
}

export const isUnlisted = (launched: LaunchedNode | undefined, nodes: readonly NodeView[], wallMs: WallMs): boolean =>
  launched !== undefined &&
  wallMs - launched.atMs < LISTED_WITHIN_MS &&
  !nodes.some(({ instanceId }) => instanceId === launched.instanceId);

/** One new node for each of the slots. EC2 chooses its type, so the largest that the slot may get counts. */
function nextNodes(spec: Spec, slots: readonly number[]): Amount {
  if (spec.scaling?.totalVCpuMax === undefined) return { nodes: slots.length, vCpus: 0 };
  const allTypes = spec.launch.pools.map(({ instanceType }) => instanceType);
  const mostVCpus = (slot: number): number =>
    Math.max(0, ...(typesOfSlot(spec, slot)?.at(-1) ?? allTypes).map(vCpusOf));
  return { nodes: slots.length, vCpus: sumOf(slots, (slot) => mostVCpus(slot)) };
}

const vCpusOf = (type: string): number => (instanceSize(type) ?? unknownSize(type)).vCpus;

const plus = (a: Amount, b: Amount, sign: 1 | -1 = 1): Amount => ({
  nodes: a.nodes + sign * b.nodes,
  vCpus: a.vCpus + sign * b.vCpus,
});
