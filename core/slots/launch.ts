/**
 * Builds launch requests, and defines the sequence of launch attempts that fills a slot generation. A request follows
 * from the spec, the attempt, and the attempt's pools (plan.ts), so all callers agree on it. provisioning.ts sends it.
 */

import {
  type CloudError,
  isDenied,
  isNotOffered,
  isUnfulfillable,
  type LaunchPlan,
  type LaunchRequest,
  type LaunchResponse,
  type PoolChoice,
} from '../cloud/calls.ts';
import { type SlotGeneration, type SlotLaunch, slotLabel } from '../cloud/slot-generation.ts';
import { POOLS_TAG, TAG } from '../cloud/tags.ts';
import { hash32 } from '../rng.ts';
import { typesOfSlot } from '../sizes/node-sizes.ts';
import { isOnDemandSlot } from '../spec/on-demand.ts';
import type { PoolSpec, Spec } from '../spec/spec.ts';
import { compareText } from '../text/format.ts';
import type { WallMs } from '../time.ts';
import { ofTypes, poolsIn } from './pools.ts';
import type { ReplacementReason } from './replacement-reasons.ts';
import { allowedDisk, diskOfSlot, volumeFor } from './volume.ts';

export type CapacityType = 'spot' | 'on-demand';

/**
 * The allocation strategy with which EC2 selects the next node's instance type and zone among the pools of a
 * request. For spot capacity, it considers the price and the probability of an interruption.
 */
export const ALLOCATION_STRATEGY = {
  spot: 'price-capacity-optimized',
  'on-demand': 'lowest-price',
} as const satisfies Readonly<Record<CapacityType, string>>;

/** A pool with a volume takes up to 900 bytes. Requests of 96 kB are known to work, and EC2 refuses about 145 kB. */
const MAX_POOLS_WITH_VOLUME = 100;

/** Returns how many requests it takes to ask for this many pools. */
export const countParts = (pools: number, diskGiB: number): number =>
  diskGiB === 0 ? 1 : Math.max(1, Math.ceil(pools / MAX_POOLS_WITH_VOLUME));

/**
 * Builds the request for a launch attempt. The draining node, its peers, and the fallback functions must all send the
 * same bytes, so that EC2 launches only one node. The request therefore contains neither the caller's identity nor the
 * spec's version.
 *
 * @param capacityType differs from the default only for an on-demand request. It is not part of the token, so if two
 *   callers disagree, the second one gets a mismatch error instead of a second node.
 * @param choice the pools and the disk to ask for, or null for all pools that suit the slot's size, and the slot's disk
 */
export function launchRequest(
  spec: Spec,
  slotLaunch: SlotLaunch,
  capacityType: CapacityType = regularCapacityType(spec, slotLaunch),
  choice: (PoolChoice & Pick<LaunchPlan, 'diskGiB'>) | null = null,
): LaunchRequest {
  const { pools } = spec.launch;
  const chosen = choice === null ? [] : poolsIn(choice, pools);
  const diskGiB = allowedDisk(spec.launch, choice === null ? diskOfSlot(spec, slotLaunch.slot) : (choice.diskGiB ?? 0));
  // The choice can come from a caller with another version of the spec, and match no pool of this one.
  const wanted = (chosen.length > 0 ? chosen : ofTypes(pools, typesOfSlot(spec, slotLaunch.slot)?.at(-1)))
    .map(({ instanceType, subnetId, zone }) => {
      const volume = volumeFor(spec.launch, instanceType, diskGiB);
      return { instanceType, subnetId, zone, ...(volume && { volume }) };
    })
    .sort(comparePools);
  // Both the next attempt and the next one of the same capacity type get the next part.
  const cycle = (spec.launch.onDemandAfter ?? 0) + 1;
  const turn = Math.floor(slotLaunch.attempt / cycle) + (slotLaunch.attempt % cycle);
  const parts = countParts(wanted.length, diskGiB);
  const overrides = wanted.filter((_, index) => index % parts === turn % parts);
  const token = launchToken(spec.cluster, spec.clusterUid, slotLaunch);
  const tags: [string, string][] = [
    ['Name', `synkti ${spec.cluster} slot ${slotLaunch.slot}`],
    [TAG.cluster, spec.cluster],
    [TAG.clusterUid, spec.clusterUid],
    [TAG.slot, String(slotLaunch.slot)],
    [TAG.generation, String(slotLaunch.generation)],
    [TAG.attempt, String(slotLaunch.attempt)],
    [TAG.token, token],
    [TAG.template, String(spec.launch.templateVersion)],
  ];
  if (spec.launch.templateDigest !== undefined) tags.push([TAG.templateDigest, spec.launch.templateDigest]);
  if (spec.launch.trial !== undefined) tags.push([TAG.trial, spec.launch.trial]);
  if (diskGiB > 0) tags.push([TAG.disk, String(diskGiB)]);
  // EC2 need not compare the zones of two requests with one token. With this tag, they also differ in something else.
  const poolsTag = [POOLS_TAG, hash32(JSON.stringify(overrides)).toString(36)] as const;
  return {
    token,
    slotLaunch: { slot: slotLaunch.slot, generation: slotLaunch.generation, attempt: slotLaunch.attempt },
    capacityType,
    templateId: spec.launch.templateId,
    templateVersion: spec.launch.templateVersion,
    overrides,
    tags: tags.sort(([a], [b]) => compareText(a, b)),
    ...(overrides.length < pools.length && { fleetTags: [poolsTag] }),
  };
}

/**
 * Returns the client token of a launch attempt. It is unique by construction, and readable, so that people can find it
 * in CloudTrail. It fits EC2's limit of 64 ASCII characters: 7 for the prefix, 24 for the cluster's name, 1 for a dot,
 * 12 for the cluster's UID, and 20 for the numbers.
 */
export function launchToken(cluster: string, clusterUid: string, { slot, generation, attempt }: SlotLaunch): string {
  return `synkti.${cluster}.${clusterUid}.${slot.toString(36)}.${generation.toString(36)}.${attempt.toString(36)}`;
}

const comparePools = (a: PoolSpec, b: PoolSpec): number =>
  compareText(a.zone, b.zone) || compareText(a.instanceType, b.instanceType) || compareText(a.subnetId, b.subnetId);

/** Returns the capacity type of a launch, unless an on-demand request overrides it. */
export const regularCapacityType = (spec: Spec, slotLaunch: SlotLaunch): CapacityType =>
  isOnDemandSlot(spec, slotLaunch.slot)
    ? 'on-demand'
    : attemptCapacityType(slotLaunch.attempt, spec.launch.onDemandAfter);

/**
 * Attempts run in cycles of `onDemandAfter` spot attempts and one on-demand attempt. For example, 2 gives spot, spot,
 * on-demand, spot, spot, and so on. If `onDemandAfter` is null, every attempt is for spot capacity.
 */
export function attemptCapacityType(attempt: number, onDemandAfter: number | null): CapacityType {
  if (onDemandAfter === null) return 'spot';
  return attempt % (onDemandAfter + 1) === onDemandAfter ? 'on-demand' : 'spot';
}

/**
 * Returns the attempt that follows a failed one. A spot quota error skips to the cycle's on-demand attempt, because
 * further spot attempts would hit the same quota.
 */
export function nextAttempt(attempt: number, onDemandAfter: number | null, reason: 'capacity' | 'quota'): number {
  if (reason === 'capacity' || onDemandAfter === null) return attempt + 1;
  if (attemptCapacityType(attempt, onDemandAfter) === 'on-demand') return attempt + 1;
  const cycleStart = attempt - (attempt % (onDemandAfter + 1));
  return cycleStart + onDemandAfter;
}

/** Skips one whole cycle, which gives a new token with the same capacity type. */
export const nextAttemptOfSameType = (attempt: number, onDemandAfter: number | null): number =>
  attempt + (onDemandAfter ?? 0) + 1;

/** Orders the launches of a slot by generation, and then by attempt. */
export function compareSlotLaunches(
  a: Pick<SlotLaunch, 'generation' | 'attempt'>,
  b: Pick<SlotLaunch, 'generation' | 'attempt'>,
): number {
  return a.generation - b.generation || a.attempt - b.attempt;
}

/** False for the entries that a response has whatever made its launch fail. */
export const namesCause = (error: CloudError): boolean => !isNotOffered(error) && !isUnfulfillable(error);

/**
 * Selects the error to act on when EC2 responds with status 200 but without an instance. In order of precedence:
 *
 * 1. A denial, because another caller may have the permission that this one lacks.
 * 2. A lack of capacity, because the next attempt can succeed in that pool, whatever is wrong with the others.
 * 3. A quota error, and then any other error.
 * 4. `UnfulfillableCapacity`, which accompanies any other error, unless its own pool is not offered.
 * 5. A type that a zone does not offer. Most requests include such a pool, so this error says the least.
 *
 * A response without any errors is EC2's replay for a token that has launched a node, so it counts as a mismatch.
 */
export function decisiveError({ errors }: LaunchResponse): CloudError {
  const relevant = errors.filter(namesCause);
  const isOfferedPool = ({ instanceType, zone }: (typeof errors)[number]): boolean =>
    !errors.some((other) => isNotOffered(other) && other.instanceType === instanceType && other.zone === zone);
  const chosen =
    errors.find(isDenied) ??
    relevant.find(({ kind }) => kind === 'capacity') ??
    relevant.find(({ kind }) => kind === 'quota') ??
    relevant[0] ??
    errors.find(isOfferedPool) ??
    errors.find(isNotOffered) ??
    errors[0];
  return chosen ?? { kind: 'mismatch', code: 'EmptyAnswer', message: 'EC2 returned neither instances nor errors.' };
}

/**
 * The kind of caller that launched a node:
 *
 * - agent: the previous node in the slot
 * - peer: another node, after a node failure
 * - interruption, termination, reconciler, lifecycle: the fallback function with this name
 * - operator: a person who ran `synkti replace`
 */
export type LaunchedBy = 'agent' | 'peer' | 'interruption' | 'termination' | 'reconciler' | 'lifecycle' | 'operator';

/**
 * Records who launched a node. EC2 cannot tell, because all callers send the same request, so the caller that receives
 * the instance ID writes this record to the bucket. It only informs people, and no decision depends on it: it may be
 * missing, and if two callers receive the same response, the later record replaces the earlier one.
 */
export interface LaunchRecord {
  readonly format: 1;
  readonly slotLaunch: SlotLaunch;
  /** The node that was launched. */
  readonly instanceId: string;
  /** The kind of caller, or null if a later release wrote a kind that this one does not know. */
  readonly by: LaunchedBy | null;
  /** The instance ID of the agent that requested the launch, or null for a fallback function or an operator. */
  readonly launchedBy: string | null;
  /** Why the slot's older node is replaced while it still runs. Absent: it is lost, or the reason is unknown. */
  readonly reason?: ReplacementReason | undefined;
  /** When EC2's response arrived. */
  readonly atMs: WallMs;
}

export const launchRecordKey = (slotGeneration: SlotGeneration): string => `launches/${slotLabel(slotGeneration)}.json`;

export const launchRecordCall = (bucket: string, record: LaunchRecord) =>
  ({ op: 'putObject', bucket, key: launchRecordKey(record.slotLaunch), body: JSON.stringify(record) }) as const;
