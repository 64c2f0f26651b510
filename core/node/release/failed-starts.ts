/** Tells the cluster that a fallback cannot start, so that the next launch uses another version: see release/fallback.ts. */
import type { NodeView } from '../../cloud/calls.ts';
import { lastFailedStart, withFailedStarts } from '../../release/fallback.ts';
import { fallbackVersions, type ReleaseRecord } from '../../release/record.ts';
import { wasLaunchedWith } from '../../release/versions.ts';
import { failedStarts } from '../../slots/nodes.ts';
import { isSameVersion } from '../../spec/revision.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import type { Step } from '../step.ts';

/** A node that does not boot cannot report that, so the node that has launched it does. */
export function noteEndedLaunch({ spec, release }: Writable<'release'>, node: NodeView, step: Step): void {
  if (failedStarts([node]).length === 0) return;
  const suspects = fallbackVersions(spec, release.record).filter((version) => wasLaunchedWith(node, version));
  const [version] = suspects;
  if (version && suspects.length === 1) release.failedStart = { revision: version.revision, atMs: step.wallMs };
}

/** True if this node runs the fallback, has yet to serve with it, and another version could take its place. */
export function startsFallback({ spec, release, revision, phaseTag, repair }: ReadonlyState): boolean {
  if (release.hasFailedToStart || phaseTag.hasServed || repair.hasServedBefore) return false;
  const versions = fallbackVersions(spec, release.record);
  return versions.length > 1 && versions.some((version) => isSameVersion(version.revision, revision));
}

/** True if this node could not start, and its replacement would get a version that has not failed to. */
export function makesWayForOtherFallback({ spec, release, revision, phaseTag }: ReadonlyState): boolean {
  if (!release.hasFailedToStart || phaseTag.hasServed) return false;
  const [next] = fallbackVersions(spec, release.record);
  return next !== undefined && next.failedStartMs === undefined && !isSameVersion(next.revision, revision);
}

/** The record with this node's report and without expired ones, or null if it needs no change. */
export function withReportedStarts(
  { spec, release }: ReadonlyState,
  known: ReleaseRecord,
  step: Step,
): ReleaseRecord | null {
  if (fallbackVersions(spec, known).length < 2) return null;
  const own = release.failedStart;
  const isNews = own !== null && own.atMs > (known.proven?.atMs ?? 0);
  return withFailedStarts(known, (version) =>
    lastFailedStart(
      version,
      isNews && isSameVersion(version.revision, own.revision) ? own.atMs : undefined,
      step.wallMs,
    ),
  );
}
