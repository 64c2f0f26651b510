/**
 * Decides when the reconciler fills a slot whose launches back off (`bootPauseMs` in slots/nodes.ts). Nodes also fail to
 * boot while a service that they need is down, and a long pause must not outlast that outage. So the pause ends early:
 *
 * - for all slots, if S3 was down at the last launch and works again.
 * - for a slot, if a node that was launched after its last one serves.
 * - for one slot as a probe, if the cluster has launched no node for a while.
 */
import { call, type Script } from '../cloud/script.ts';
import { bootPauseMs, bySlot, generationOf, isHolder, isServing, lastLaunchMs } from '../slots/nodes.ts';
import { slotsOf } from '../spec/spec.ts';
import { MINUTE_MS } from '../units.ts';
import type { ClusterState } from './action.ts';

/** A little less than the longest interval of the reconciler, so that each of those runs has a probe. */
const PROBE_INTERVAL_MS = 4 * MINUTE_MS;

export interface PauseFacts extends ClusterState {
  /** The result of {@link hasBucketRecovered}. Absent: false. */
  readonly isBucketBack?: boolean;
}

/** Returns those of the empty slots that get a launch in this run. */
export function slotsToFill(emptySlots: readonly number[], facts: PauseFacts): readonly number[] {
  const { spec, nodes, wallMs, isBucketBack = false } = facts;
  const nodesIn = bySlot(nodes);
  const lastSuccessMs = lastLaunchMs(nodes.filter(isServing));
  const due = emptySlots.filter(
    (slot) =>
      isBucketBack ||
      lastSuccessMs > lastLaunchMs(nodesIn(slot)) ||
      bootPauseMs(nodesIn(slot), spec.policy, wallMs) === 0,
  );
  if (due.length > 0 || wallMs - lastLaunchMs(nodes) < PROBE_INTERVAL_MS) return due;
  return [...emptySlots].sort((a, b) => lastLaunchMs(nodesIn(a)) - lastLaunchMs(nodesIn(b))).slice(0, 1);
}

/**
 * True if the record of a paused slot can be read, and does not know the slot's last node. A caller launches without
 * writing the record only while S3 fails (slots/provisioning.ts).
 */
export function* hasBucketRecovered({ spec, nodes, wallMs }: ClusterState): Script<boolean> {
  const nodesIn = bySlot(nodes);
  const slot = [...slotsOf(spec)].find(
    (one) => !nodesIn(one).some(isHolder) && bootPauseMs(nodesIn(one), spec.policy, wallMs) > 0,
  );
  if (slot === undefined) return false;
  const stored = yield* call({ op: 'readSlotRecord', bucket: spec.bucket, slot });
  return stored.ok && nodesIn(slot).some((node) => generationOf(node) > (stored.value?.slotLaunch.generation ?? 0));
}
