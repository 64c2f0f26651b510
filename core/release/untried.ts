/** Says when a deployment must not succeed without a trial. fallback/proof-wait.ts enforces that. */
import { runsOnlyTasks, type Spec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { hasOnlyNewImage } from './drift.ts';
import { isProofOf, type ReleaseRecord, releaseState } from './record.ts';

/** True if the success of the deployment would take the permissions of a version that works, for one that never has. */
export function mustBeTried(spec: Spec, record: ReleaseRecord | null): boolean {
  // A new machine image alone removes no permission.
  if (hasOnlyNewImage(spec, record)) return false;
  const release = releaseState(spec, record);
  return release.state !== 'proven' && release.former !== null && !isProofOf(spec, release.former);
}

/** True if a service needs a node for such a trial, because its schedule or its queue has emptied it, and no user has. */
export function lacksTrialNode(spec: Spec, record: ReleaseRecord | null, wallMs: WallMs): boolean {
  if (spec.desired > 0 || spec.scaling === undefined || runsOnlyTasks(spec) || !mustBeTried(spec, record)) return false;
  const { max, pin } = spec.scaling;
  return max > 0 && !(pin?.desired === 0 && wallMs < pin.untilMs);
}
