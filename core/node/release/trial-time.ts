import { standingVersion } from '../../release/verdicts.ts';
import type { ReadonlyState } from '../access.ts';

/**
 * How long the spec's version must stay healthy to prove itself. The user's trial time does not delay a rollback. Nor
 * does it apply to a node that is on trial without the tag for it, because only that tag extends the boot timeout.
 */
export function trialTimeMs({ spec, release, identity, timings }: ReadonlyState): number {
  const { trialMs } = spec.policy;
  if (trialMs === null || (release.isOnTrial && identity.trial == null)) return timings.provingMs;
  return standingVersion(spec, release.record) === undefined ? trialMs : Math.min(trialMs, timings.provingMs);
}
