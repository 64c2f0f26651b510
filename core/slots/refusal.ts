/**
 * Keeps why EC2 last refused a launch, so that the slot record can tell people. For a slot with a size, it also collects
 * the answers for both capacity types, from which the sizer learns that the slot needs another size.
 */
import type { CloudError, LaunchRefusal, SizeRefusal, SlotRecord } from '../cloud/calls.ts';
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import type { InstanceSize } from '../hardware/instance-sizes.ts';
import { catalogOf, fewestVCpus, isSameSize, sizeOfSlot } from '../sizes/node-sizes.ts';
import type { MixedRefusal, RefusalCause, RefusedSize } from '../spec/obstacles.ts';
import { DISTRUST_MS } from '../spec/obstacles.ts';
import { baseSlots } from '../spec/on-demand.ts';
import type { Spec } from '../spec/spec.ts';
import { countText, elapsedText } from '../text/format.ts';
import type { WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';
import { ACCOUNT_LOCKS, findLock, lockAdvice, readableMessage } from './account-locks.ts';

/** A launch that continues is refused more often than this. An older answer belongs to an earlier use of the slot. */
export const CURRENT_MS = 3 * MINUTE_MS;
const MAX_CODE_LENGTH = 80;

/** Returns null for an error that says nothing about the next launch, such as a lost response. */
export function refusalOf({ kind, code, message }: CloudError, { generation }: SlotLaunch): LaunchRefusal | null {
  if (kind !== 'capacity' && kind !== 'quota' && kind !== 'configuration' && kind !== 'not-found') return null;
  const words = kind === 'capacity' || message === code ? '' : readableMessage(message);
  return { generation, kind, code: code.slice(0, MAX_CODE_LENGTH), ...(words !== '' && { message: words }) };
}

/** Later records can keep a refusal, so it counts only for the generation that it names. */
export const refusalFor = (
  refusal: LaunchRefusal | undefined,
  { generation }: Pick<SlotLaunch, 'generation'>,
): LaunchRefusal | null => (refusal?.generation === generation ? refusal : null);

/** Returns the answers if they are about the present launch of this size. */
export const currentAnswers = (
  sized: SizeRefusal | undefined,
  size: InstanceSize,
  wallMs: WallMs,
): SizeRefusal | undefined =>
  sized !== undefined && isSameSize(sized.size, size) && wallMs - sized.atMs < CURRENT_MS ? sized : undefined;

/**
 * True if the refusal is of a launch that has been given up, and so says nothing about today's capacity. An agent retries
 * sooner, but the reconciler continues a launch of the same kind in its next run.
 */
export const isAbandoned = ({ activeMs, bestEffortMs }: LaunchRefusal, isRequired: boolean, wallMs: WallMs): boolean =>
  wallMs - (activeMs ?? (isRequired ? bestEffortMs : undefined) ?? wallMs) >= CURRENT_MS;

/** Returns why the slot's size cannot be launched, or null while a capacity type remains to be tried. */
export function finalRefusal(
  spec: Spec,
  { slotLaunch, refusal }: Pick<SlotRecord, 'slotLaunch' | 'refusal'>,
  wallMs: WallMs,
): RefusedSize | null {
  const sized = refusalFor(refusal, slotLaunch)?.sized;
  if (sized === undefined || wallMs - sized.atMs >= CURRENT_MS) return null;
  const { size, atMs, spot, onDemand } = sized;
  const { launch } = spec;
  const isOnDemandOnly = size.onDemand === true || slotLaunch.slot < baseSlots(spec);
  const causes = [
    ...(isOnDemandOnly || launch.onDemandAfter === 0 ? [] : [spot]),
    ...(isOnDemandOnly || launch.onDemandAfter !== null ? [onDemand] : []),
  ];
  // After a configuration error, a launch does not move on to the other capacity type.
  const rejection = causes.find((cause) => cause?.kind === 'configuration');
  if (rejection === undefined && causes.includes(undefined)) return null;
  const cause = rejection ?? causes.find((one) => one?.kind === 'capacity') ?? causes[0];
  if (cause === undefined) return null;
  // The record has room for only the last message.
  const message = refusal?.kind === cause.kind ? refusal.message : undefined;
  const mixed = causes.length === 2 ? mixedOf(spot, onDemand) : undefined;
  const notes = { ...(message !== undefined && { message }), ...(mixed && { mixed }) };
  return { size, kind: cause.kind, code: cause.code, ...notes, sinceMs: atMs, atMs };
}

/** Returns both codes if one capacity type has no capacity, and the other has reached its own quota of vCPUs. */
function mixedOf(spot: RefusalCause | undefined, onDemand: RefusalCause | undefined): MixedRefusal | undefined {
  if (spot === undefined || onDemand === undefined) return undefined;
  if (spot.kind === 'capacity' && isOnDemandQuota(onDemand)) return { capacity: spot.code, quota: onDemand.code };
  return onDemand.kind === 'capacity' && isSpotQuota(spot) ? { capacity: onDemand.code, quota: spot.code } : undefined;
}

/** Combines the latest answer with what the earlier refusal says about the other capacity type. */
export function mixedAfter(
  earlier: LaunchRefusal | null,
  latest: RefusalCause,
  capacityType: 'spot' | 'on-demand' | null,
): MixedRefusal | undefined {
  if (earlier === null) return undefined;
  const { spot, onDemand } = answersIn(earlier);
  return capacityType === 'spot' ? mixedOf(latest, onDemand) : mixedOf(spot, latest);
}

/** Returns the answers whose capacity type a refusal shows. */
function answersIn(refusal: LaunchRefusal): Pick<SizeRefusal, 'spot' | 'onDemand'> {
  if (refusal.mixed !== undefined) {
    const capacity = { kind: 'capacity', code: refusal.mixed.capacity } as const;
    const quota = { kind: 'quota', code: refusal.mixed.quota } as const;
    return isSpotQuota(quota) ? { spot: quota, onDemand: capacity } : { spot: capacity, onDemand: quota };
  }
  if (refusal.isSpotOnly === true || isSpotQuota(refusal)) return { spot: refusal };
  return isOnDemandQuota(refusal) ? { onDemand: refusal } : {};
}

/**
 * True if the first spot attempt for a slot's size has found no capacity, and the cluster has smaller sizes. The launch then
 * pauses, so that the sizer can give the slot's tasks to smaller spot nodes: see scaling/sizer-growth.ts.
 */
export function awaitsSmallerSizes(spec: Spec, record: SlotRecord, wallMs: WallMs): boolean {
  const { slotLaunch, refusal, claim, launched } = record;
  const { onDemandAfter } = spec.launch;
  const catalog = catalogOf(spec);
  if (catalog === null || onDemandAfter === null || claim !== undefined || launched !== undefined) return false;
  const { instance } = sizeOfSlot(catalog, spec, slotLaunch.slot);
  const answers = currentAnswers(refusalFor(refusal, slotLaunch)?.sized, instance, wallMs);
  return (
    slotLaunch.attempt % (onDemandAfter + 1) === 1 &&
    answers?.spot?.kind === 'capacity' &&
    answers.onDemand === undefined &&
    instance.vCpus > fewestVCpus(catalog)
  );
}

/** EC2 has launched the nodes, but they have ended before they served. */
export const BOOT_FAILURE: RefusalCause = { kind: 'configuration', code: 'BootFailure' };

export const isSpotQuota = ({ kind, code }: RefusalCause): boolean => kind === 'quota' && code.startsWith('MaxSpot');

const isOnDemandQuota = ({ code }: RefusalCause): boolean =>
  code === 'VcpuLimitExceeded' || code === 'InstanceLimitExceeded';

/** What is known about a refusal, apart from EC2's last answer. */
export interface DescribedRefusal extends RefusalCause {
  readonly sized?: SizeRefusal | undefined;
  /** True if the launch has fallen back from spot to on-demand capacity, and was refused there too. */
  readonly isForBoth?: boolean;
  /** False if no launch is asking EC2 again. */
  readonly isRetried?: boolean;
}

/** Returns both causes, unless the last answer has another one. */
const mixedIn = ({ kind, mixed, sized }: DescribedRefusal): MixedRefusal | undefined =>
  kind === 'capacity' || kind === 'quota' ? (mixed ?? mixedOf(sized?.spot, sized?.onDemand)) : undefined;

/** True if a higher quota would help. */
export const lacksQuota = (refusal: DescribedRefusal): boolean =>
  refusal.kind === 'quota' || mixedIn(refusal) !== undefined;

/** Says what EC2 has refused, in EC2's words too, and how to change that. */
export const refusalSummary = (refusal: DescribedRefusal): string =>
  [refusalProblem(refusal), ...lockAdvice(lacksQuota(refusal) ? { ...refusal, kind: 'quota' } : refusal)].join(' ');

/** A user who reads only the vCPUs would wonder why other nodes of that size start. */
export const sizeWords = ({ vCpus, gpuModels, diskGiB }: InstanceSize): string =>
  [
    countText(vCpus, 'vCPU'),
    gpuModels && `the GPU model ${gpuModels.join(' or ')}`,
    diskGiB && `${diskGiB} GiB of disk for tasks`,
  ]
    .filter(Boolean)
    .join(' and ');

/** Says only what EC2 has refused. */
export function refusalProblem(refusal: DescribedRefusal): string {
  const { kind, code, sized, isRetried = true } = refusal;
  if (code === BOOT_FAILURE.code) return 'Such nodes fail to boot.';
  const node =
    sized === undefined ? 'node' : `${sized.size.onDemand ? 'On-Demand ' : ''}node with ${sizeWords(sized.size)}`;
  const outlook = isRetried ? 'keeps trying' : `plans such a node again within ${elapsedText(DISTRUST_MS)}`;
  const mixed = mixedIn(refusal);
  if (mixed !== undefined) {
    const isSpotLimited = isSpotQuota({ kind: 'quota', code: mixed.quota });
    const [scarce, limited] = isSpotLimited ? ['on-demand', 'spot'] : ['spot', 'on-demand'];
    return `EC2 has no ${scarce} capacity for a new ${node} (${mixed.capacity}), and the ${limited} quota of the account allows none (${mixed.quota}). The cluster ${outlook}.`;
  }
  if (kind === 'capacity') {
    return `EC2 has no capacity for a new ${node} (${code}). The cluster ${outlook}. More instance types or zones make this rarer.`;
  }
  const lock = findLock(refusal);
  if (lock !== ACCOUNT_LOCKS.quota)
    return `${lock?.problem ?? `EC2 refuses to launch ${sized?.size.onDemand ? 'an' : 'a'} ${node}`} (${code}).`;
  const causes = [sized?.spot, sized?.onDemand, refusal].flatMap((cause) => (cause?.kind === 'quota' ? cause : []));
  const codes = [...new Set(causes.map((cause) => cause.code))].join(', ');
  const [spot, onDemand] = [causes.some(isSpotQuota), causes.some(isOnDemandQuota)];
  const one = spot ? 'The spot quota' : onDemand ? 'The on-demand quota' : 'A quota';
  const limit =
    spot && (onDemand || refusal.isForBoth === true)
      ? 'The spot and on-demand quotas of the account allow'
      : `${one} of the account allows`;
  return `${limit} no new ${node} (${codes}).`;
}

/** The summary, and the command that shows more. */
export function refusalText(refusal: DescribedRefusal): string {
  const summary = refusalSummary(refusal);
  if (lacksQuota(refusal)) return `${summary} To see the quotas, run: synkti doctor`;
  if (refusal.kind === 'capacity' || findLock(refusal) !== undefined) return summary;
  return `${summary} To see why, run: synkti doctor`;
}

/** The size record keeps only one answer, but a size counts as refused only after all capacity types were tried. */
export const describeRefusedSize = ({ launch }: Spec, refusal: RefusedSize): DescribedRefusal => ({
  ...refusal,
  isForBoth: launch.onDemandAfter !== null && !refusal.size.onDemand,
});
