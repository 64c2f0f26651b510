/**
 * The release record is an S3 object that says which version of the cluster works. A version is what a node runs: its
 * launch template and its workloads. Agents write the record, on condition that it has not changed since they read it
 * (node/release/release.ts). Fallback functions, deployments, and the command line read it.
 *
 * The record also lists the zones that an operator avoids, because every launch consults it and no deployment overwrites
 * it. `synkti avoid-zone` writes that list, on the same condition.
 */
import { cachedForLast } from '../cached.js';
import { FORMAT } from '../formats.js';
import type { Result } from '../result.js';
import { type Field, optional, orNull, read } from '../spec/field.js';
import { hasPool, isCurrent, rememberDigest } from '../spec/revision.js';
import { LAUNCH, POOL, type PoolSpec, type RootVolumeSpec, type Spec } from '../spec/spec.js';
import { readWorkload } from '../spec/workloads.js';
import type { WallMs } from '../time.js';
import { line, name, type Rollout, rolloutIn, specVersion, time } from './rollout-format.js';

/** The key is in the folder of the slot records, which have the same writers and readers. */
export const RELEASE_KEY = 'slots/release.json';

/** A version that has proved itself, with all that is needed to launch it again. */
export interface ProvenVersion {
  /** See spec/revision.ts. */
  readonly revision: string;
  readonly templateId: string;
  readonly templateVersion: number;
  readonly templateDigest: string | null;
  /** The root volume of its template. This is absent if its spec did not describe it. */
  readonly rootVolume?: RootVolumeSpec;
  /** The instance types that fit its machine image. */
  readonly instanceTypes: readonly string[];
  /** The subnets of the spec at that time. Absent: unknown. */
  readonly subnets?: readonly Subnet[];
  /** The pool of the node that proved it. A spec without this pool needs a new proof. Absent: unknown. */
  readonly pool?: Omit<PoolSpec, 'zone'>;
  /** The workloads as the spec stored them, so that their digest stays the same. */
  readonly workloads: unknown;
  /**
   * True if the cluster has scaled to zero since a node last served with it. A deployment in that time tried nothing,
   * and may have removed what this version needs. So the spec's version goes first: see versions.ts.
   */
  readonly isDormant?: boolean;
  /** True if the spec returned to this version from the one in `previous`: see rollout.ts. */
  readonly isRollback?: boolean;
  /** True if the spec has left this version for the one in `previous`. If it comes back, it needs a new rollout. */
  readonly isRolledBack?: boolean;
  /** The node that proved it, and when. */
  readonly instanceId: string;
  readonly atMs: WallMs;
}

export type Subnet = Omit<PoolSpec, 'instanceType'>;

/** Why a version has not proved itself. */
export interface Trial {
  readonly revision: string;
  /** The version of the spec that the writer knew. A later deployment of the same revision starts a new trial. */
  readonly specVersion: number;
  /** False: the version still has time. */
  readonly hasFailed: boolean;
  /** One sentence. */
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

interface FirstFailure {
  readonly instanceId: string;
  readonly zone: string;
}

export interface ReleaseRecord {
  /** The last version that proved itself; null: there is none to return to. */
  readonly proven: ProvenVersion | null;
  /** The one before, for nodes that were launched with it and boot after the proof. */
  readonly previous: ProvenVersion | null;
  readonly trial: Trial | null;
  /** The zones in which no node may start. Absent: none. */
  readonly avoidedZones?: readonly string[];
  /** The subnets that a deployment added, and in which its update failed: see subnets.ts. Absent: none. */
  readonly brokenSubnets?: readonly BrokenSubnet[];
  /** The last rollout with a bake time or alarms: see rollout.ts. Absent: there was none. */
  readonly rollout?: Rollout;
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
 * A change of the spec that needs no new node keeps its version proven.
 *
 * @param spec its `version` must count the changes of the parameter: see `countedSpec`
 * @param record null: there is none, for example before the first proof or under agents of 0.2.0
 */
export function releaseState(spec: Spec, record: ReleaseRecord | null): ReleaseState {
  const proven = record?.proven ?? null;
  const last = lastTrial(spec, record);
  if (proven !== null && isProofOf(spec, proven)) return { state: 'proven', version: proven };
  const former = formerVersion(spec, record);
  const trial = last !== null && last.specVersion >= spec.version && isCurrent(last.revision, spec) ? last : null;
  return trial?.hasFailed ? { state: 'failed', trial, former } : { state: 'pending', trial, former };
}

/** The record's trial, unless its `specVersion` counts the changes of a parameter that has since been deleted. */
export function lastTrial({ version, changedMs = 0 }: Spec, record: ReleaseRecord | null): Trial | null {
  const trial = record?.trial ?? null;
  return trial !== null && trial.specVersion > version && trial.atMs < changedMs ? null : trial;
}

/** True if a version is that of the spec, and proved itself in one of its pools. */
export const isProofOf = (spec: Spec, version: ProvenVersion | null | undefined): boolean =>
  version != null &&
  isCurrent(version.revision, spec) &&
  (version.pool === undefined || hasPool(spec.launch, version.pool));

/**
 * The last version that worked, while the version of the spec has not proved itself; otherwise null. No role may launch
 * a template that a deployment has replaced.
 */
export function formerVersion(spec: Spec, record: ReleaseRecord | null): ProvenVersion | null {
  const proven = record?.proven ?? null;
  if (proven === null || proven.templateId !== spec.launch.templateId) return null;
  return isProofOf(spec, proven) ? null : proven;
}

export const releaseText = (record: ReleaseRecord): string =>
  JSON.stringify({ format: FORMAT.releaseRecord, ...record });

export const parseRelease = cachedForLast((text): Result<ReleaseRecord> => read('release record', text, recordIn));

/** A missing record and an unreadable one mean the same to readers. The agents write it again. */
export function releaseIn(stored: { readonly text: string } | null): ReleaseRecord | null {
  const parsed = stored === null ? null : parseRelease(stored.text);
  return parsed?.ok ? parsed.value : null;
}

/** The workloads of a version in a record that {@link parseRelease} has checked. */
export function workloadsOf({ workloads: stored }: ProvenVersion): Spec['workloads'] {
  const parsed = read('workloads', JSON.stringify(stored), workloadsIn);
  if (!parsed.ok) throw new Error(parsed.error);
  rememberDigest(parsed.value, stored);
  return parsed.value;
}

export const MAX_LOG_LINES = 20;

const workloadsIn = (field: Field): Spec['workloads'] => field.list(0, 20).map(readWorkload);

function recordIn(field: Field): ReleaseRecord {
  field.format(FORMAT.releaseRecord);
  return {
    ...field.rest('format', 'avoidedZones', 'brokenSubnets', 'rollout'),
    ...field.fields({
      rollout: optional(rolloutIn),
      avoidedZones: optional((zones) => zones.list(0, 100).map(POOL.zone)),
      brokenSubnets: optional((list) =>
        list.list(0, 300).map((one) => one.fields({ subnetId: POOL.subnetId, specVersion })),
      ),
    }),
    proven: orNull(versionIn)(field.at('proven')),
    previous: orNull(versionIn)(field.at('previous')),
    trial: orNull(trialIn)(field.at('trial')),
  };
}

function versionIn(field: Field): ProvenVersion {
  workloadsIn(field.at('workloads'));
  const { instanceType, zone, subnetId } = POOL;
  return {
    ...field.rest('subnets', 'pool', 'isDormant', 'isRollback', 'isRolledBack', 'rootVolume'),
    ...field.fields({
      rootVolume: LAUNCH.rootVolume,
      subnets: optional((subnets) => subnets.list(1, 300).map((subnet) => subnet.fields({ zone, subnetId }))),
      isDormant: optional((flag) => flag.boolean(false)),
      isRollback: optional((flag) => flag.boolean(false)),
      isRolledBack: optional((flag) => flag.boolean(false)),
      pool: optional((pool) => pool.fields({ instanceType, subnetId })),
    }),
    revision: name(field.at('revision')),
    templateId: LAUNCH.templateId(field.at('templateId')),
    templateVersion: LAUNCH.templateVersion(field.at('templateVersion')),
    templateDigest: LAUNCH.templateDigest(field.at('templateDigest')) ?? null,
    instanceTypes: field.at('instanceTypes').list(1, 300).map(POOL.instanceType),
    workloads: field.at('workloads').json ?? [],
    instanceId: name(field.at('instanceId')),
    atMs: time(field.at('atMs')),
  };
}

const trialIn = (field: Field): Trial => ({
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
