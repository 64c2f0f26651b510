/**
 * The release record is an S3 object that says which version of the cluster works. A version is what a node runs: its
 * launch template and its workloads. Agents write the record, on condition that it has not changed since they read it
 * (node/release/release.ts). Fallback functions, deployments, and the command line read it.
 *
 * The record also lists the zones that an operator avoids, because every launch consults it and no deployment overwrites
 * it. `synkti avoid-zone` writes that list, on the same condition.
 */
import { cachedForLast } from '../cached.ts';
import { FORMAT } from '../formats.ts';
import type { Result } from '../result.ts';
import { deployedSpecVersion } from '../spec/commands.ts';
import { type Field, optional, orNull, read } from '../spec/field.ts';
import { isCurrent } from '../spec/revision.ts';
import { POOL, type Spec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { fallbackCandidates } from './fallback.ts';
import { isProofOf, type ProvenVersion, readProvenVersion, type VersionHistory } from './proven-version.ts';
import { line, name, type Rollout, readRollout, specVersion, time } from './rollout-format.ts';
import type { Counts } from './server-errors.ts';

export { isProofOf, type ProvenVersion, type Subnet, workloadsOf } from './proven-version.ts';

/** The key is in the folder of the slot records, which have the same writers and readers. */
export const RELEASE_KEY = 'slots/release.json';

/** Why a version has not proved itself. */
export interface Trial {
  readonly revision: string;
  /** The version of the spec that the writer knew. A later deployment of the same revision starts a new trial. */
  readonly specVersion: number;
  /** False: the version still has time. */
  readonly hasFailed: boolean;
  /** One sentence that says what went wrong. */
  readonly reason: string;
  /** The workload that is the cause; null: none, or unknown. */
  readonly workload: string | null;
  /** The last failed health check of the agent or the load balancer; null: none. */
  readonly check: string | null;
  /** The last lines of the workload's log. They are not sanitized for a terminal. */
  readonly log: readonly string[];
  /** The node that ran the version; null: no node booted. */
  readonly instanceId: string | null;
  readonly atMs: WallMs;
  /** The node on which the version failed first. Its zone may be the cause, so the version gets a second node elsewhere. */
  readonly firstFailure?: FirstFailure;
}

/** Says what went wrong in a trial. The words come from a node, and are not sanitized for a terminal. */
export function trialText({ reason, check, instanceId }: Trial): string {
  const location = instanceId === null || reason.includes(instanceId) ? '' : `On ${instanceId}: `;
  const lastCheck = check === null || reason.includes(check) ? '' : ` Last health check: ${check}`;
  return `${location}${reason}${lastCheck}`;
}

interface FirstFailure {
  readonly instanceId: string;
  readonly zone: string;
}

export interface ReleaseRecord extends VersionHistory {
  readonly trial: Trial | null;
  /** The zones in which no node may start. Absent: none. */
  readonly avoidedZones?: readonly string[];
  /** The subnets that a deployment added, and in which its update failed: see subnets.ts. Absent: none. */
  readonly brokenSubnets?: readonly BrokenSubnet[];
  /** The last rollout with a bake time or alarms: see rollout.ts. Absent: there was none. */
  readonly rollout?: Rollout;
  /**
   * The revision of the proven version that the cluster forgot when it last scaled to zero. No decision depends on it. It
   * only keeps `synkti status` from calling that version new.
   */
  readonly forgotten?: string;
  /** The counts in the bake time of the last version that has baked: see server-errors.ts. Absent: unknown. */
  readonly usualErrors?: readonly (Counts & { readonly name: string })[] | undefined;
  /** The last slot whose node has left to make room for a trial: see node/release/room.ts. */
  readonly vacated?: VacatedSlot;
}

interface VacatedSlot {
  readonly slot: number;
  /** The generation that EC2 refused to launch beside the node. */
  readonly generation: number;
  readonly revision: string;
  /** The version of the spec that the node knew. */
  readonly specVersion: number;
}

export interface BrokenSubnet {
  readonly subnetId: string;
  /** The version of the spec whose update found it. */
  readonly specVersion: number;
}

export const EMPTY_RECORD: ReleaseRecord = { proven: null, previous: null, trial: null };

/** The state of the version in a spec. `former` is the version that replaces lost nodes meanwhile. */
export type ReleaseState =
  | { readonly state: 'proven'; readonly version: ProvenVersion }
  | { readonly state: 'failed'; readonly trial: Trial; readonly former: ProvenVersion | null }
  | { readonly state: 'pending'; readonly trial: Trial | null; readonly former: ProvenVersion | null };

/**
 * Returns whether the spec's version is proven, has failed, or is still on trial. A change of the spec that needs no
 * new node keeps its version proven.
 *
 * @param spec its `version` must count the changes of the parameter: see `countedSpec`
 * @param record null: there is none, for example before the first proof
 */
export function releaseState(spec: Spec, record: ReleaseRecord | null): ReleaseState {
  const proven = record?.proven ?? null;
  if (proven !== null && isProofOf(spec, proven)) return { state: 'proven', version: proven };
  const former = formerVersion(spec, record);
  const trial = currentTrial(spec, record);
  return trial?.hasFailed ? { state: 'failed', trial, former } : { state: 'pending', trial, former };
}

/** True if the spec's version has no proof now, but had one before the cluster last scaled to zero. */
export const hasWorkedBefore = (spec: Spec, record: ReleaseRecord | null): boolean =>
  record?.forgotten !== undefined && record.proven === null && isCurrent(record.forgotten, spec);

/**
 * Returns the record's trial if it still applies to the spec. Any change of the spec repeats a trial, which does no
 * harm. But a trial that records a failed rollout applies until the next deployment.
 */
function currentTrial(spec: Spec, record: ReleaseRecord | null): Trial | null {
  const trial = lastTrial(spec, record);
  if (trial === null || !isCurrent(trial.revision, spec)) return null;
  const isLate = record?.rollout?.result === 'failed' && record.rollout.endedMs === trial.atMs;
  return trial.specVersion >= (isLate ? deployedSpecVersion(spec) : spec.version) ? trial : null;
}

/**
 * Returns the record's trial, unless its `specVersion` counts the changes of a parameter that has since been deleted.
 */
export function lastTrial({ version, changedMs = 0 }: Spec, record: ReleaseRecord | null): Trial | null {
  const trial = record?.trial ?? null;
  return trial !== null && trial.specVersion > version && trial.atMs < changedMs ? null : trial;
}

/**
 * Returns the versions that can replace lost nodes while the version of the spec has not proved itself: see
 * fallback.ts.
 */
export function fallbackVersions(spec: Spec, record: ReleaseRecord | null): readonly ProvenVersion[] {
  const trial = currentTrial(spec, record);
  return fallbackCandidates(spec, record, trial !== null && (trial.hasFailed || trial.firstFailure !== undefined));
}

/** Returns the fallback version, which replaces lost nodes now, or null if new nodes get the version of the spec. */
export const formerVersion = (spec: Spec, record: ReleaseRecord | null): ProvenVersion | null =>
  fallbackVersions(spec, record)[0] ?? null;

/** Serializes the record for S3, with the number of its format. */
export const releaseText = (record: ReleaseRecord): string =>
  JSON.stringify({ format: FORMAT.releaseRecord, ...record });

export const parseRelease = cachedForLast((text): Result<ReleaseRecord> => read('release record', text, readRecord));

/**
 * Parses the stored record, or returns null if it is missing or unreadable. Both mean the same to readers, and the
 * agents write it again.
 */
export function parseReleaseOrNull(stored: { readonly text: string } | null): ReleaseRecord | null {
  const parsed = stored === null ? null : parseRelease(stored.text);
  return parsed?.ok ? parsed.value : null;
}

export const MAX_LOG_LINES = 20;

const count = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);

function readRecord(field: Field): ReleaseRecord {
  field.format(FORMAT.releaseRecord);
  return {
    ...field.rest(
      'format',
      'avoidedZones',
      'brokenSubnets',
      'rollout',
      'earlier',
      'forgotten',
      'usualErrors',
      'vacated',
    ),
    ...field.fields({
      rollout: optional(readRollout),
      forgotten: optional(name),
      usualErrors: optional((list) =>
        list.list(0, 500).map((one) => one.kept({ name: line, requests: count, errors: count })),
      ),
      vacated: optional((one) => one.kept({ slot: count, generation: count, revision: name, specVersion })),
      earlier: optional((list) => list.list(0, 100).map(readProvenVersion)),
      avoidedZones: optional((zones) => zones.list(0, 100).map(POOL.zone)),
      brokenSubnets: optional((list) =>
        list.list(0, 300).map((one) => one.fields({ subnetId: POOL.subnetId, specVersion })),
      ),
    }),
    proven: orNull(readProvenVersion)(field.at('proven')),
    previous: orNull(readProvenVersion)(field.at('previous')),
    trial: orNull(readTrial)(field.at('trial')),
  };
}

const readTrial = (field: Field): Trial => ({
  ...field.rest('firstFailure'),
  ...field.fields({ firstFailure: optional((first) => first.fields({ instanceId: name, zone: POOL.zone })) }),
  revision: name(field.at('revision')),
  specVersion: specVersion(field.at('specVersion')),
  hasFailed: field.at('hasFailed').boolean(false),
  reason: line(field.at('reason')),
  workload: orNull(name)(field.at('workload')),
  check: orNull(line)(field.at('check')),
  log: field.at('log').list(0, 1_000).slice(-MAX_LOG_LINES).map(line),
  instanceId: orNull(name)(field.at('instanceId')),
  atMs: time(field.at('atMs')),
});
