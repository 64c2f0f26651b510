/** The part of the release record (record.ts) that lists the versions which have passed their trial. */
import { type Field, optional, read } from '../spec/field.ts';
import { hasPool, isCurrent, rememberDigest } from '../spec/revision.ts';
import { LAUNCH, POOL, type PoolSpec, type RootVolumeSpec, type Spec } from '../spec/spec.ts';
import { readWorkload } from '../spec/workloads.ts';
import type { WallMs } from '../time.ts';
import { name, specVersion, time } from './rollout-format.ts';

/** The judgment on a version that has passed its trial. verdicts.ts explains the values. */
export type Verdict = 'baking' | 'good' | 'failed' | 'rolled-back';

/** verdicts.ts reads and writes these fields as one list. */
export interface VersionHistory {
  /** The last version that was accepted and has not failed since; null: there is none to return to. */
  readonly proven: ProvenVersion | null;
  readonly previous: ProvenVersion | null;
  readonly earlier?: readonly ProvenVersion[] | undefined;
}

/** References of images with their digests, commits of models, and digests of listings in S3: see pins.ts. */
export type Pins = Readonly<Record<string, string>>;

export interface VersionPins {
  /** What has passed the trial. */
  readonly pins?: Pins | undefined;
  /** What a node has run instead. */
  readonly substitutes?: Pins | undefined;
}

/** A version that has proved itself, with all that is needed to launch it again. */
export interface ProvenVersion extends VersionPins {
  /** The ID of its template and workloads: see spec/revision.ts. */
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
  /** True if the spec returned to this version from a later one. */
  readonly isRollback?: boolean;
  readonly verdict?: Verdict;
  /** The version of the spec that the last writer of the verdicts knew, and when it wrote them. */
  readonly judged?: { readonly specVersion: number; readonly atMs: WallMs };
  /** When it was deployed. Absent: unknown. */
  readonly deployedMs?: WallMs;
  /** When a node last failed to start with it as a fallback: see fallback.ts. */
  readonly failedStartMs?: WallMs | undefined;
  /** The node that proved it, and when. */
  readonly instanceId: string;
  readonly atMs: WallMs;
}

export type Subnet = Omit<PoolSpec, 'instanceType'>;

/** True if a version is that of the spec, and proved itself in one of its pools. */
export const isProofOf = (spec: Spec, version: ProvenVersion | null | undefined): boolean =>
  version != null &&
  isCurrent(version.revision, spec) &&
  (version.pool === undefined || hasPool(spec.launch, version.pool));

/** Parses the workloads of a version in a record that `parseRelease` has checked. */
export function workloadsOf({ workloads: stored }: ProvenVersion): Spec['workloads'] {
  const parsed = read('workloads', JSON.stringify(stored), readWorkloadList);
  if (!parsed.ok) throw new Error(parsed.error);
  rememberDigest(parsed.value, stored);
  return parsed.value;
}

const readWorkloadList = (field: Field): Spec['workloads'] => field.list(0, 20).map(readWorkload);

export function readProvenVersion(field: Field): ProvenVersion {
  readWorkloadList(field.at('workloads'));
  const { instanceType, zone, subnetId } = POOL;
  return {
    ...field.kept({
      verdict: optional((verdict) => verdict.word<Verdict>()),
      judged: optional((judged) => judged.kept({ specVersion, atMs: time })),
      deployedMs: optional(time),
      pins: optional((pins) => pins.textMap()),
      substitutes: optional((pins) => pins.textMap()),
      failedStartMs: optional(time),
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
