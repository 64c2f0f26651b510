/**
 * Finds a rollback for which EC2 refuses to launch nodes. Its agents keep trying and so report no stopped update, but
 * the nodes that remain have the rejected version. A rollback whose new nodes fail does report that in a tag.
 */
import type { NodeView } from '../cloud/calls.ts';
import { callAll, type Script } from '../cloud/script.ts';
import { isOutdatedNode, revisionOfNode } from '../release/node-versions.ts';
import type { ReleaseRecord } from '../release/record.ts';
import { isRejectedRevision, isRestored } from '../release/rollout.ts';
import { generationOf, isHolder, newerHolder } from '../slots/nodes.ts';
import { isAbandoned, refusalFor } from '../slots/refusal.ts';
import type { WallMs } from '../time.ts';
import type { ClusterSnapshot } from './action.ts';

/** A rollback starts with the lowest slots, and halves its batch after a refusal. So these many records show one. */
const MAX_READS = 20;

/** A node with a rejected version, and the error with which EC2 has refused its replacement. */
export interface RefusedRollback {
  readonly node: NodeView;
  readonly code: string;
}

export function* findRefusedRollbacks(
  { spec, nodes }: ClusterSnapshot,
  record: ReleaseRecord | null,
  wallMs: WallMs,
): Script<readonly RefusedRollback[]> {
  if (!isRestored(spec, record)) return [];
  const isRejected = (node: NodeView): boolean =>
    isOutdatedNode(node, spec, record) && isRejectedRevision(revisionOfNode(node), spec, record);
  const slotOf = ({ slotLaunch }: NodeView): number => slotLaunch?.slot ?? 0;
  const waiting = nodes
    .filter((node) => isHolder(node) && isRejected(node) && newerHolder(node, nodes) === null)
    .sort((a, b) => slotOf(a) - slotOf(b))
    .slice(0, MAX_READS);
  if (waiting.length === 0) return [];
  const { bucket } = spec;
  const reads = yield* callAll(waiting.map((node) => ({ op: 'readSlotRecord', bucket, slot: slotOf(node) }) as const));
  return waiting.flatMap((node, index) => {
    const outcome = reads[index]?.outcome;
    const slot = outcome?.ok ? outcome.value : null;
    if (slot === null || slot.launched !== undefined || slot.slotLaunch.generation <= generationOf(node)) return [];
    const refusal = refusalFor(slot.refusal, slot.slotLaunch);
    // A launch that has only been refused Spot capacity goes on to On-Demand.
    const mayGoOn = refusal?.isSpotOnly === true && spec.launch.onDemandAfter !== null;
    return refusal === null || mayGoOn || isAbandoned(refusal, false, wallMs) ? [] : { node, code: refusal.code };
  });
}
