/**
 * Selects the version that fill.ts launches during a rolling update. The rules are those of release/versions.ts, except
 * that it never writes the release record.
 */

import { type CloudScript, call, now } from '../cloud/script.ts';
import { lastFailedStart, withFailedStarts } from '../release/fallback.ts';
import { formerVersion, type ProvenVersion, parseReleaseOrNull, type ReleaseRecord } from '../release/record.ts';
import { newestSpec, prefersNewest, provenSpec, takesVacatedSlot, wasLaunchedWith } from '../release/versions.ts';
import { failedStarts, findNodes, inSlot, nextSlotLaunch } from '../slots/nodes.ts';
import type { Spec } from '../spec/spec.ts';

/**
 * How many times to try reading the release record. If all attempts fail, the function launches the newest version,
 * because an empty slot is worse than an unproven version.
 */
const MAX_READ_ATTEMPTS = 3;

export interface LaunchSpecs {
  /** Returns the spec to launch in a slot: the last version that worked, unless `prefersNewest` says otherwise. */
  readonly forSlot: (slot: number) => Spec;
  /** The spec with the last version that worked. */
  readonly proven: Spec;
  /**
   * The spec with the unproven version, for a trial or in case EC2 rejects the proven one. It is null if there is only
   * one version to choose from.
   */
  readonly newest: Spec | null;
}

/** Returns null if there is no record, and undefined if it cannot be read. */
export function* readReleaseRecord({ bucket }: Spec): CloudScript<ReleaseRecord | null | undefined> {
  const readRelease = { op: 'readRelease', bucket } as const;
  let stored = yield* call(readRelease);
  for (let attempts = 1; !stored.ok && attempts < MAX_READ_ATTEMPTS; attempts++) stored = yield* call(readRelease);
  return stored.ok ? parseReleaseOrNull(stored.value) : undefined;
}

export function* readLaunchSpecs(spec: Spec): CloudScript<LaunchSpecs> {
  const record = (yield* readReleaseRecord(spec)) ?? null;
  const proven = provenSpec(spec, record);
  if (formerVersion(spec, record) === null) return { forSlot: () => proven, proven, newest: null };

  const newest = newestSpec(spec, record);
  const listing = yield* call(findNodes(spec));
  const { wallMs } = yield* now();
  const forSlot = (slot: number): Spec => {
    const nodes = listing.ok ? inSlot(slot, listing.value) : [];
    if (prefersNewest(spec, record, nodes) || takesVacatedSlot(spec, record, nextSlotLaunch(slot, nodes)))
      return newest;
    // If no agent runs, only EC2 knows that a fallback does not boot.
    const failedMs = (version: ProvenVersion) =>
      failedStarts(nodes).find((node) => wasLaunchedWith(node, version))?.launchTimeMs;
    const noted = record && withFailedStarts(record, (version) => lastFailedStart(version, failedMs(version), wallMs));
    return noted === null ? proven : provenSpec(spec, noted);
  };
  return { forSlot, proven, newest };
}
