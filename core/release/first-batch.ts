/**
 * A rollout waits after its first batch until the metrics cover those nodes, so that a version with server errors reaches
 * no others. The record says since when the batch serves. So the wait also ends if no node can report that it has passed.
 */
import { rejectsErrors } from '../spec/deployment.ts';
import type { Spec } from '../spec/spec.ts';
import { after, type WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';
import { isProofOf, type ReleaseRecord } from './record.ts';
import { isRestored, rolloutState } from './rollout.ts';
import type { Rollout } from './rollout-format.ts';
import { isRejected, judgedVersions } from './verdicts.ts';

/** The longest wait. The metrics of a load balancer are about three minutes late, and a rehearsal runs ten times as fast. */
export const metricsWaitMs = ({ gossip }: Spec): number => (gossip.preset === 'local' ? 0.5 : 5) * MINUTE_MS;

/** False for a first deployment, which has no version to return to. A service that starts from zero has one. */
export const replacesVersion = (spec: Spec, record: ReleaseRecord | null, { isFirst }: Rollout): boolean =>
  !isFirst || judgedVersions(spec, record).some((one) => !isProofOf(spec, one) && !isRejected(one));

export const firstBatchEndMs = (spec: Spec, { sinceMs, passedMs }: NonNullable<Rollout['firstBatch']>): WallMs =>
  passedMs ?? after(sinceMs, metricsWaitMs(spec));

/** True while healthy nodes outside the first batch must keep their version. */
export function isLimitedToFirstBatch(spec: Spec, record: ReleaseRecord | null, nowMs: WallMs): boolean {
  if (!rejectsErrors(spec) || !isProofOf(spec, record?.proven)) return false;
  const state = rolloutState(spec, record);
  if (state.phase !== 'replacing' || !replacesVersion(spec, record, state.rollout) || isRestored(spec, record))
    return false;
  const { firstBatch } = state.rollout;
  return firstBatch === undefined || (firstBatch.passedMs === undefined && nowMs < firstBatchEndMs(spec, firstBatch));
}
