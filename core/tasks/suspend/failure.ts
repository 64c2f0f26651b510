/**
 * If CRIU works on no node, tasks with `suspend` get no nodes. The deciding node notes that in the size record, so that
 * the reconciler does not launch the next node for them as soon as the last one has left.
 */
import type { CriuFailure } from '../../spec/obstacles.ts';
import { isSameVersion, wantedRevision } from '../../spec/revision.ts';
import type { Spec } from '../../spec/spec.ts';
import type { WallMs } from '../../time.ts';
import { HOUR_MS } from '../../units.ts';

/** After this time, a node tries again without a deployment, because the fault may have been that of one machine. */
const RETRY_MS = 6 * HOUR_MS;

/** True if the size record has a failure that no deployment has outdated. */
export const lacksCriu = (spec: Spec, wallMs: number): boolean =>
  spec.criuFailure !== undefined &&
  isSameVersion(spec.criuFailure.revision, wantedRevision(spec)) &&
  wallMs - spec.criuFailure.atMs < RETRY_MS;

/** Returns the entry of a node on which CRIU fails. A recent entry stays, so that the record does not change. */
export const criuFailureOf = ({ criuFailure }: Spec, revision: string, wallMs: WallMs): CriuFailure =>
  criuFailure?.revision === revision && wallMs - criuFailure.atMs < HOUR_MS ? criuFailure : { revision, atMs: wallMs };
