/** What the record of a cluster's versions had before it had verdicts, and the list `failedBy`. */
import type { ProvenVersion, Verdict, VersionHistory } from '../../release/proven-version.ts';

/** Releases up to 0.7.0 wrote no verdicts. They dropped a version that failed, and flagged both sides of a rollback. */
export function withVerdict(
  stored: ProvenVersion & { readonly isRolledBack?: boolean },
  { proven, previous }: VersionHistory,
): ProvenVersion & { readonly verdict: Verdict } {
  const { isRolledBack, ...version } = stored;
  const isLeft = stored === previous && proven?.verdict === undefined && proven?.isRollback === true;
  return { ...version, verdict: isRolledBack || isLeft ? 'rolled-back' : (version.verdict ?? 'good') };
}

interface EndedRollout<Time> {
  readonly alarm?: string | undefined;
  readonly endedMs?: Time | undefined;
  readonly failedBy?: readonly { readonly name: string; readonly atMs: Time }[] | undefined;
}

/** Release 0.6.0 recorded only the name of one alarm, and the end of the rollout. */
export const failedByOf = <Time>({ alarm, endedMs, failedBy }: EndedRollout<Time>): NonNullable<typeof failedBy> =>
  failedBy ?? (alarm === undefined || endedMs === undefined ? [] : [{ name: alarm, atMs: endedMs }]);
