/**
 * Selects the version that replaces lost nodes while the spec's version is not accepted. That is the newest good one.
 * But a later deployment may have removed its files or its permissions, so after a failed start the last accepted version
 * takes its place. If that cannot start either, the cause lies elsewhere, and they take turns.
 */
import type { Spec } from '../spec/spec.ts';
import { type WallMs, wallMs } from '../time.ts';
import { HOUR_MS } from '../units.ts';
import { isProofOf, type ProvenVersion, type VersionHistory } from './proven-version.ts';
import { deployedVersion, isGood, isRejected, judgedVersions } from './verdicts.ts';

/** How long a failed start counts against a version. Its cause may pass, so the version then gets another try. */
const FAILED_START_MS = HOUR_MS;

/**
 * Returns the versions that can serve as the fallback, with the one to launch first. They all belong to the spec's
 * launch template, because no IAM role may launch a template that a deployment has replaced. The list is empty if the
 * spec's own version is the proven one.
 *
 * @param hasFailed whether the spec's version has failed on a node since it was deployed
 */
export function fallbackCandidates(spec: Spec, record: VersionHistory | null, hasFailed: boolean): ProvenVersion[] {
  if (record?.proven?.templateId !== spec.launch.templateId || isProofOf(spec, record.proven)) return [];
  const versions = judgedVersions(spec, record).filter(({ templateId }) => templateId === spec.launch.templateId);
  const own = deployedVersion(spec, record);
  const best = versions.find(isGood) ?? versions.find((version) => !isRejected(version));
  // A version that has failed its rollout did start, and has its permissions for as long as it is deployed.
  const lastResort = hasFailed && own?.verdict === 'failed' && own.atMs > record.proven.atMs ? own : undefined;
  return [...new Set([hasFailed && best === own ? undefined : best, versions[0], lastResort])]
    .filter((version) => version !== undefined)
    .sort((a, b) => (a.failedStartMs ?? 0) - (b.failedStartMs ?? 0));
}

/** Sets `failedStartMs` of each version. Returns null if that changes nothing. */
export function withFailedStarts<R extends VersionHistory>(
  record: R,
  failedStartTime: (version: ProvenVersion) => WallMs | undefined,
): R | null {
  const { proven, previous, earlier } = record;
  if ([proven, previous, ...(earlier ?? [])].every((one) => !one || failedStartTime(one) === one.failedStartMs))
    return null;
  const noted = (version: ProvenVersion): ProvenVersion => ({ ...version, failedStartMs: failedStartTime(version) });
  return {
    ...record,
    proven: proven && noted(proven),
    previous: previous && noted(previous),
    earlier: earlier?.map(noted),
  };
}

/** Returns the later of a version's failed start and another one, unless that is too old to count. */
export function lastFailedStart(
  { failedStartMs }: ProvenVersion,
  otherMs: number | undefined,
  nowMs: WallMs,
): WallMs | undefined {
  const lastMs = (otherMs ?? 0) > (failedStartMs ?? 0) ? otherMs : failedStartMs;
  return lastMs !== undefined && nowMs - lastMs < FAILED_START_MS ? wallMs(lastMs) : undefined;
}
