/**
 * The verdicts on the last versions that were accepted, which means that they passed their trial. Any other version is
 * untried.
 *
 *     baking        It has yet to serve for a whole bake time, and is judged whenever it runs.
 *     good          It has done so, or needs none. Fallbacks go to it, and deploying it again is a rollback.
 *     failed        It is rejected, because its rollout has failed.
 *     rolled-back   It is rejected, because the spec has returned to an earlier version.
 *
 * A rejected version that is deployed again is judged like a new one.
 */

import { cached } from '../cached.ts';
import { isWatched } from '../spec/deployment.ts';
import { isSameVersion } from '../spec/revision.ts';
import type { Spec } from '../spec/spec.ts';
import { withVerdict } from '../stored/release/history.ts';
import type { WallMs } from '../time.ts';
import { isProofOf, type ProvenVersion, type Verdict, type VersionHistory } from './proven-version.ts';

/** The record keeps this many versions, and also the newest good one. */
const MAX_VERSIONS = 6;

export type JudgedVersion = ProvenVersion & { readonly verdict: Verdict };

export const isGood = ({ verdict }: ProvenVersion): boolean => verdict === 'good';
/** True if the version has failed its rollout, or was rolled back. */
export const isRejected = ({ verdict }: ProvenVersion): boolean => verdict === 'failed' || verdict === 'rolled-back';

/** Returns the record's versions with their stored verdicts, with the last accepted one first. */
const storedVerdicts = cached((history: VersionHistory): readonly JudgedVersion[] => {
  const { proven, previous, earlier = [] } = history;
  const judged = (version: ProvenVersion): JudgedVersion => withVerdict(version, history);
  const others = [previous ?? [], earlier]
    .flat()
    .map(judged)
    .sort((a, b) => b.atMs - a.atMs);
  // Without a proven version, there is none to return to.
  return proven === null ? others.filter(isRejected) : [judged(proven), ...others];
});

/** Returns the versions that have worked, with the last accepted one first. */
export const acceptedVersions = (record: VersionHistory | null): readonly JudgedVersion[] =>
  record === null ? [] : storedVerdicts(record).filter(({ verdict }) => verdict !== 'failed');

/**
 * Returns the index of the version to which the spec goes back, or -1. Only a good version can take the place of a good
 * one.
 */
function rollbackTargetIndex(spec: Spec, versions: readonly JudgedVersion[]): number {
  const index = versions.findIndex((version) => isProofOf(spec, version));
  const own = versions[index];
  return own !== undefined && !isRejected(own) && (isGood(own) || !versions.slice(0, index).some(isGood)) ? index : -1;
}

/**
 * True if the spec is older than the last verdict on this version. Such a spec would look like a rollback. The times
 * are compared too, because a parameter that was restored counts from 1 again.
 */
function isSpecStale({ version, changedMs = 0 }: Spec, { judged, atMs }: ProvenVersion): boolean {
  return judged === undefined ? changedMs < atMs : version < judged.specVersion && changedMs <= judged.atMs;
}

/**
 * Applies what follows from the spec: the versions that it goes back from are rolled back, and its own version is good
 * if it needs no rollout.
 */
function applySpecToVerdicts(spec: Spec, versions: readonly JudgedVersion[]): readonly JudgedVersion[] {
  const returnsTo = rollbackTargetIndex(spec, versions);
  return versions.map((version, index) => {
    if (index < returnsTo && !isRejected(version)) return { ...version, verdict: 'rolled-back' };
    const needsNoMore = index === 0 && !isWatched(spec) && isProofOf(spec, version);
    return needsNoMore && !isGood(version) ? { ...version, verdict: 'good' } : version;
  });
}

const currentVerdicts = cached((record: VersionHistory) =>
  cached((spec: Spec) => {
    const stored = storedVerdicts(record);
    return record.proven === null || isSpecStale(spec, record.proven) ? stored : applySpecToVerdicts(spec, stored);
  }),
);

/**
 * Returns all versions and their verdicts, with the last accepted one first. What follows from the spec applies before
 * an agent has stored it.
 */
export const judgedVersions = (spec: Spec, record: VersionHistory | null): readonly JudgedVersion[] =>
  record === null ? [] : currentVerdicts(record)(spec);

/** Returns the versions whose verdict the spec has changed, but whose new verdict is not in the record yet. */
export const unstoredVerdicts = (spec: Spec, record: VersionHistory): readonly JudgedVersion[] =>
  judgedVersions(spec, record).filter((version, index) => version !== storedVerdicts(record)[index]);

/** Returns the spec's version with its verdict, or undefined if it is untried. */
export const deployedVersion = (spec: Spec, record: VersionHistory | null): JudgedVersion | undefined =>
  judgedVersions(spec, record).find((version) => isProofOf(spec, version));

/** Returns the spec's version if it is not rejected, and all versions after it are. */
export function standingVersion(spec: Spec, record: VersionHistory | null): JudgedVersion | undefined {
  const versions = judgedVersions(spec, record);
  return versions[rollbackTargetIndex(spec, versions)];
}

/**
 * Returns the version with this revision if it is rejected. A version that was rejected only in some pools does not
 * count.
 */
export function rejectedVersion(
  revision: string,
  spec: Spec,
  record: VersionHistory | null,
): JudgedVersion | undefined {
  const same = judgedVersions(spec, record).filter((version) => isSameVersion(version.revision, revision));
  return same.every(isRejected) ? same[0] : undefined;
}

/** Stores these versions. The first becomes the last accepted one, unless it has failed. */
function withVersions<R extends VersionHistory>(spec: Spec, record: R, all: readonly JudgedVersion[], atMs: WallMs): R {
  const versions = all.filter((version, index) => index < MAX_VERSIONS || version === all.find(isGood));
  const proven = versions[0]?.verdict === 'failed' ? versions.find((one) => !isRejected(one)) : versions[0];
  const others = versions.filter((version) => version !== proven);
  const previous = (proven && others.find(({ verdict }) => verdict !== 'failed')) ?? null;
  const earlier = others.filter((version) => version !== previous);
  return {
    ...record,
    proven: proven === undefined ? null : { ...proven, judged: { specVersion: spec.version, atMs } },
    previous,
    earlier: earlier.length > 0 ? earlier : undefined,
  };
}

/** Stores the verdicts that follow from the spec, and applies a change to the last accepted version if the spec has that. */
export function withVerdicts<R extends VersionHistory>(
  spec: Spec,
  record: R,
  nowMs: WallMs,
  change: Pick<ProvenVersion, 'verdict' | 'isRollback'> = {},
): R {
  const [last, ...others] = judgedVersions(spec, record);
  if (last === undefined || record.proven === null) return record;
  return withVersions(spec, record, [isProofOf(spec, last) ? { ...last, ...change } : last, ...others], nowMs);
}

/**
 * Adds the spec's version, which has passed its trial. It clears the failed starts of the other versions, because the
 * deployment may have let them start again.
 */
export function withAccepted<R extends VersionHistory>(spec: Spec, record: R, version: JudgedVersion): R {
  const others = applySpecToVerdicts(spec, storedVerdicts(record))
    .filter((other) => !isProofOf(spec, other))
    .map(({ failedStartMs: _, ...other }) => other);
  return withVersions(spec, record, [version, ...others], version.atMs);
}
