/**
 * Deletes the stack of a temporary cluster when its owner stops renewing the lease. The lease is an object in the
 * cluster's bucket. Its content does not matter: the time of its last write, by S3's clock, is the last renewal.
 *
 * The reconciler checks the lease on every run:
 *
 *     There is no lease      Create it. This way, the cluster also expires if its owner never renews at all.
 *     The lease is recent    Keep the cluster.
 *     The lease is too old   Delete the stack.
 *     S3 returns an error    Keep the cluster.
 */
import type { CloudError } from '../cloud/calls.ts';
import { call, now, type Script } from '../cloud/script.ts';
import type { WallMs } from '../time.ts';

/** The owner renews the lease by overwriting this object. */
export const LEASE_KEY = 'owner/lease.json';

export interface Lease {
  readonly bucket: string;
  /** The stack to delete when the lease expires. */
  readonly stackId: string;
  /** How long the lease lasts after each renewal. */
  readonly lengthMs: number;
}

/** @param renewedMs when the lease was last renewed, or null if that is unknown. An unknown time never expires. */
export function leaseState(renewedMs: WallMs | null, nowMs: WallMs, lengthMs: number): 'alive' | 'stale' {
  return renewedMs !== null && nowMs - renewedMs > lengthMs ? 'stale' : 'alive';
}

type LeaseCheck =
  /** The cluster stays. If there is an `error`, the lease could not be checked. */
  | { readonly state: 'alive'; readonly error: CloudError | null }
  /** The lease has expired. If there is an `error`, the stack's deletion could not be started. */
  | { readonly state: 'stale'; readonly ageMs: number; readonly error: CloudError | null };

/** Checks the lease, and deletes the stack if the lease has expired. It is safe to repeat. */
export function* checkLease({ bucket, stackId, lengthMs }: Lease): Script<LeaseCheck> {
  const created = yield* call({ op: 'createMarker', bucket, key: LEASE_KEY });
  if (created.ok) return { state: 'alive', error: null };
  // A conflict is the usual outcome: it means that the lease exists.
  if (created.error.kind !== 'conflict') return { state: 'alive', error: created.error };
  const renewal = yield* call({ op: 'readMarker', bucket, key: LEASE_KEY });
  if (!renewal.ok) return { state: 'alive', error: renewal.error };
  const renewedMs = renewal.value;
  const { wallMs } = yield* now();
  if (renewedMs === null || leaseState(renewedMs, wallMs, lengthMs) === 'alive') return { state: 'alive', error: null };
  const deletion = yield* call({ op: 'deleteStack', stackId });
  return { state: 'stale', ageMs: wallMs - renewedMs, error: deletion.ok ? null : deletion.error };
}
