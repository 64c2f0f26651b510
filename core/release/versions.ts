/**
 * Selects the version of a new node while the version of the spec has not proved itself. The rolling update launches one
 * node to try it, with the tag `synkti:trial`. All other launches use the launch template of the fallback
 * (fallback.ts), and their agents take its workloads from the release record. So a node that was launched shortly before a
 * deployment does not run the new workloads either.
 *
 * A service that starts from zero has no node to protect, and tries the spec's version first.
 */
import type { NodeView } from '../cloud/calls.ts';
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import { failedBoots, failedStarts, isHolder } from '../slots/nodes.ts';
import { deployedSpecVersion } from '../spec/commands.ts';
import {
  digestOf,
  hasPool,
  isCurrent,
  isSameVersion,
  isTemplateCurrent,
  type Origin,
  withoutImage,
  workloadsDigest,
} from '../spec/revision.ts';
import type { LaunchSpec, PoolSpec, Spec } from '../spec/spec.ts';
import {
  formerVersion,
  isProofOf,
  type ProvenVersion,
  type ReleaseRecord,
  releaseState,
  type Subnet,
  workloadsOf,
} from './record.ts';
import { acceptedVersions } from './verdicts.ts';

/**
 * Returns the spec for the launch of a node that replaces a lost one or fills a new slot. It has the template of the
 * fallback version, if there is one. It leaves out the pools in avoided zones.
 */
export function provenSpec(spec: Spec, record: ReleaseRecord | null): Spec {
  const former = formerVersion(spec, record);
  if (former === null) return withoutAvoidedZones(spec, record);
  // In a rollback, the spec has the resources of that version as they are now.
  if (isProofOf(spec, former)) return withoutAvoidedZones(spec, record);
  const { templateDigest: _, ...launch } = spec.launch;
  // The new volume may be the very change that fails, for example with a key that EC2 cannot use.
  const { templateVersion, templateDigest, rootVolume } = former;
  const pools = poolsForFallback(former, spec.launch);
  const proven = {
    ...launch,
    templateVersion,
    ...(templateDigest && { templateDigest }),
    ...(rootVolume && { rootVolume }),
    pools,
  };
  return withoutAvoidedZones({ ...spec, launch: proven }, record);
}

/**
 * Returns the spec without its pools in avoided zones. If a deployment has left the cluster only such zones, it keeps
 * them, because no node could start otherwise.
 */
function withoutAvoidedZones(spec: Spec, record: ReleaseRecord | null): Spec {
  const { avoidedZones = [] } = record ?? {};
  if (avoidedZones.length === 0) return spec;
  const pools = spec.launch.pools.filter(({ zone }) => !avoidedZones.includes(zone));
  return pools.length === 0 ? spec : { ...spec, launch: { ...spec.launch, pools } };
}

/**
 * Returns the pools in which the fallback version may be launched. New instance types may have another architecture
 * than the former machine image, and new types or subnets may be the very change that is on trial. So the pools that
 * both versions have come first. No IAM role may launch into a removed subnet.
 */
function poolsForFallback(former: ProvenVersion, launch: LaunchSpec): readonly PoolSpec[] {
  const { pools } = launch;
  const isSameMachine = withoutImage(former.templateDigest) === withoutImage(launch.templateDigest);
  if (isSameMachine && (former.pool === undefined || hasPool(launch, former.pool))) return pools;
  const { instanceTypes, subnets = subnetsOf(pools) } = former;
  const hadType = ({ instanceType }: PoolSpec): boolean => instanceTypes.includes(instanceType);
  const hadSubnet = (subnet: Subnet): boolean => subnets.some(({ subnetId }) => subnetId === subnet.subnetId);
  const shared = pools.filter((pool) => hadType(pool) && hadSubnet(pool));
  if (shared.length > 0) return shared;
  const keptSubnets = subnetsOf(pools).filter(hadSubnet);
  const keptTypes = [...new Set(pools.filter(hadType).map(({ instanceType }) => instanceType))];
  return (keptSubnets.length > 0 ? keptSubnets : subnetsOf(pools)).flatMap((subnet) =>
    (keptTypes.length > 0 ? keptTypes : instanceTypes).map((instanceType) => ({ instanceType, ...subnet })),
  );
}

/** Returns the subnets of these pools, one for each zone. */
export const subnetsOf = (pools: readonly PoolSpec[]): readonly Subnet[] => [
  ...new Map(pools.map(({ zone, subnetId }) => [zone, { zone, subnetId }])).values(),
];

/**
 * Returns the spec for the launch of a node with the newest version. It marks the launch as a trial unless that version
 * is proven, and leaves out the pools in avoided zones.
 */
export function newestSpec(spec: Spec, record: ReleaseRecord | null): Spec {
  const newest = isProofOf(spec, record?.proven)
    ? spec
    : { ...spec, launch: { ...spec.launch, trial: workloadsDigest(spec) } };
  return withoutAvoidedZones(newest, record);
}

/** True while a service that has started from zero tries the spec's version, and no node has failed with it. */
export function isTriedFromZero(spec: Spec, record: ReleaseRecord | null): boolean {
  const release = releaseState(spec, record);
  return (
    release.state === 'pending' &&
    release.former !== null &&
    record?.proven?.isDormant === true &&
    release.trial?.firstFailure === undefined
  );
}

/** Returns the slot whose node makes room for the present trial, or null if there is none. */
export function vacatedSlot(spec: Spec, record: ReleaseRecord | null): NonNullable<ReleaseRecord['vacated']> | null {
  const vacated = record?.vacated;
  if (vacated === undefined || !isCurrent(vacated.revision, spec)) return null;
  const isOwn = vacated.specVersion >= deployedSpecVersion(spec) && vacated.specVersion <= spec.version;
  return isOwn && releaseState(spec, record).state === 'pending' ? vacated : null;
}

/** A node that does not boot cannot record that its version fails, so a vacated slot tries only this many. */
const VACATED_TRIALS = 2;

/** True if this launch takes the room that a node has made for the trial. */
export function takesVacatedSlot(spec: Spec, record: ReleaseRecord | null, { slot, generation }: SlotLaunch): boolean {
  const vacated = vacatedSlot(spec, record);
  return vacated?.slot === slot && generation < vacated.generation + VACATED_TRIALS;
}

/** True if the spec's version has failed, and every launch uses it, because no earlier version has proved itself. */
export function hasOnlyFailedVersion(spec: Spec, record: ReleaseRecord | null): boolean {
  const release = releaseState(spec, record);
  return release.state === 'failed' && release.former === null;
}

/** True if the next node of a slot should get the spec's version, although that has not proved itself. */
export function prefersNewest(spec: Spec, record: ReleaseRecord | null, inSlot: readonly NodeView[]): boolean {
  // The spec's version is having its turn, and a second node with it would only delay the former version.
  if (inSlot.some((node) => isHolder(node) && node.trial === workloadsDigest(spec))) return false;
  // A dormant version can also lack its image or its permissions. Its nodes then boot, but never serve.
  const failed = record?.proven?.isDormant === true ? failedStarts(inSlot) : failedBoots(inSlot);
  // The last two nodes had the former version and could not start, for example because their files are gone.
  if (failed.length >= 2 && failed.slice(0, 2).every(({ trial = null }) => trial === null)) return true;
  // A node that does not boot cannot record that its version fails.
  const hasFailed = failed.some(
    (node) =>
      node.trial === workloadsDigest(spec) && isTemplateCurrent({ templateVersion: null, ...node }, spec.launch),
  );
  return isTriedFromZero(spec, record) && !hasFailed;
}

/** The tags of a node that say what it was launched for. */
export interface LaunchTags extends Origin {
  readonly trial?: string | null | undefined;
}

/** Returns the spec with the workloads that a starting agent runs. */
export function specToRun(node: LaunchTags, spec: Spec, record: ReleaseRecord | null): Spec {
  const former = formerVersion(spec, record);
  if (isTemplateCurrent(node, spec.launch) && (former === null || node.trial === workloadsDigest(spec))) return spec;
  // The files and images on the node are those of its template.
  const version = [former ?? [], acceptedVersions(record)].flat().find((one) => hasTemplate(node, one));
  return version === undefined || (version === former && isProofOf(spec, former))
    ? spec
    : { ...spec, workloads: workloadsOf(version) };
}

export const hasTemplate = (node: Origin, { templateVersion, templateDigest }: ProvenVersion): boolean =>
  templateDigest === null
    ? templateVersion === node.templateVersion
    : withoutImage(templateDigest) === withoutImage(node.templateDigest);

/** True if a node can have had this version. One that has never served does not say which workloads it had. */
export const wasLaunchedWith = (node: NodeView, version: ProvenVersion): boolean =>
  hasTemplate({ templateVersion: null, ...node }, version) &&
  (node.trial == null || node.trial === digestOf(version.revision));

/** True if the record says that the version of a node has worked. */
export function hasWorked(revision: string, spec: Spec, record: ReleaseRecord | null): boolean {
  if (!isCurrent(revision, spec)) return acceptedVersions(record).some((one) => isSameVersion(one.revision, revision));
  // A failed version is the fallback if no other one can start.
  return isProofOf(spec, record?.proven) || formerVersion(spec, record)?.verdict === 'failed';
}
