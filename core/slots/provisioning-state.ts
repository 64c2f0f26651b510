/** The state of a provisioning, and the transitions that its stages share. provisioning.ts explains the protocol. */

import { backoffMs } from '../backoff.ts';
import type { CloudError, LaunchedNode, LaunchPlan, LaunchRefusal, NodeView, PoolChoice } from '../cloud/calls.ts';
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import type { InstanceSize } from '../hardware/instance-sizes.ts';
import type { Predecessor } from '../spec/on-demand.ts';
import { after, type Context, type MonoMs, type WallMs } from '../time.ts';
import type { CapacityType } from './launch.ts';
import type { Census } from './launch-limit.ts';
import type { Place } from './zone-share.ts';

/**
 * How long another caller's claim may stay unchanged before that caller is presumed dead. This allows for one launch
 * call and its retry after a lost response. A higher value delays the replacement if a caller fails while it holds the
 * claim. A lower value risks a duplicate node.
 */
export const CLAIM_TIMEOUT_MS = 20_000;
/** How long to search for the node of a token that was already used. A higher value delays the next attempt. */
export const SEARCH_TIMEOUT_MS = 75_000;
/** The interval between checks of a launched node that has not joined yet. */
export const WATCH_INTERVAL_MS = 20_000;

/** Each stage makes one AWS call. provisioning.ts has the table. */
export type Stage =
  | 'slot-record'
  | 'claim'
  | 'count'
  | 'share'
  | 'launch'
  | 'record'
  | 'watch'
  | 'search'
  | 'advance'
  | 'release'
  | 'over';

/**
 * Why a caller launches, which decides what the launch may have to wait for: see the stage `count` in provisioning.ts.
 *
 * - fill: for a slot in which the caller does not run. The nodes in `listed` show what that slot has.
 * - replacement: for the caller's own slot, while the caller stays in service.
 * - drain: for the same, while the caller drains.
 * - fix: to try a new version beside a caller that is broken. The nodes of removed slots do not count, because they
 *   stay until this slot works, and no fix could be deployed otherwise.
 * - repair: to replace a caller that is sick. It may exceed the limit, unless another slot's repair is under way.
 * - interruption: for a node that EC2 reclaims. It never waits.
 * - operator: for a command of a user. It never waits either.
 */
export type LaunchPurpose = 'fill' | 'replacement' | 'drain' | 'fix' | 'repair' | 'interruption' | 'operator';

/** What a launch waits for: room within the limit, the end of a failed node, or a probe that serves. */
export type HoldCause = 'limit' | 'failed-attempt' | 'probes';

export interface Hold {
  readonly cause: HoldCause;
  readonly sinceMs: MonoMs;
  /** How many counts in a row have had this result. */
  readonly count: number;
}

export interface Provisioning extends AttemptState {
  readonly slot: number;
  /**
   * A required provisioning retries until the slot has a node. A best-effort one, such as for a standby node, gives up
   * when EC2 refuses the launch or the node ends.
   */
  readonly kind: 'required' | 'best-effort';
  readonly purpose: LaunchPurpose;
  /** The caller's instance ID, if the caller is a node. */
  readonly callerId?: string;
  /** True if a function counts the slot as empty, although EC2 may list its failed node as running. */
  readonly isVacant?: boolean;
  /** The caller, if it is the node that the launch replaces. */
  readonly caller?: Predecessor | undefined;
  /** The slot's launch before this one, if its record named one. EC2 may not list that node yet. */
  readonly formerLaunch?: LaunchedNode;
  /** The current generation and launch attempt, which determine the client token. */
  readonly slotLaunch: SlotLaunch;
  readonly stage: Stage;
  /** What the last response brought about, or null if it was nothing that the caller reacts to. */
  readonly event: ProvisioningEvent | null;
  /** True from when a call is sent until its response arrives. */
  readonly isCallOpen: boolean;
  /** When the call of the current stage is due. It is `NEVER` while a call is in flight. */
  readonly dueMs: MonoMs;
  readonly startedMs: MonoMs;
  /** How many attempts found no capacity or lost their node. The backoff between attempts grows with this count. */
  readonly failedAttempts: number;
  /** The slot record's last known ETag, which is the condition of the next write. Null if no record is known. */
  readonly etag: string | null;
  /** Why the last launch failed, or null if none has failed since the last success. */
  readonly lastError: CloudError | null;
  /** The last refusal by EC2 that this caller has received or read. Its writes of the slot record repeat it. */
  readonly refusal?: LaunchRefusal;
  /** A random ID by which this caller recognizes its own claims. */
  readonly claimant: string;
  /** The pools of the attempt that the plan names, or null if this caller has had no plan. */
  readonly plan: LaunchPlan | null;
  /** The requests that this caller has yet to try, or null before its first plan. */
  readonly round: Round | null;
  /** The instance types that the Region lacks, as far as EC2 has named them. Later plans leave them out. */
  readonly lackingTypes?: readonly string[];
  /**
   * What the launch does if no zone has both capacity and a place in its share. If this is absent, it tries On-Demand, and
   * then exceeds the share. With `strict`, it tries only On-Demand, and with `spot-only` neither.
   */
  readonly shareRule?: 'strict' | 'spot-only' | undefined;
  /** The generation whose launch has passed over a full zone. */
  readonly limitedGeneration?: number | undefined;
  /** The generation that may exceed the share, because EC2 has refused On-Demand. */
  readonly waivedGeneration?: number | undefined;
  /** This is present if the planned attempt must stay within the share: see provisioning-share.ts. */
  readonly shareCount?: ShareCount | undefined;
  /** The nodes that EC2 last listed to this caller. They show which pools are in use, and which zones have failed. */
  readonly listed: readonly NodeView[];
}

/** What a caller knows about the places of the other slots. */
export interface ShareCount {
  readonly taken: readonly Place[];
  /** The places that higher slots have claimed. They give them up if they have seen this caller's claim. */
  readonly rivals: readonly Place[];
  /** The slots whose records remain to be read. */
  readonly unread: readonly number[];
  /** The newest generation that the caller knows in each of those slots. */
  readonly generations: Readonly<Record<number, number>>;
  /** How many more times the caller may read the record of a rival. */
  readonly rereads: number;
}

/** The requests for one generation and capacity type, from the current one to the widest. See pools.ts. */
interface Round {
  readonly generation: number;
  readonly capacityType: CapacityType;
  readonly choices: readonly PoolChoice[];
  /** The size that the requests are for. It is absent if the cluster does not size its slots. */
  readonly size?: InstanceSize;
  /** True if the launch gives up after these requests. Otherwise it repeats the last one. */
  readonly isMove: boolean;
}

/** The fields that describe the current launch attempt. {@link resetAttempt} clears them. */
interface AttemptState {
  /** How often a call had to be repeated. The backoff between these calls grows with this count. */
  readonly retries: number;
  /** When the search for the node of an already used token began, or null if there is no such search. */
  readonly searchingSinceMs: MonoMs | null;
  /** The node that this attempt launched, or null if none is known. */
  readonly launched: { readonly instanceId: string; readonly atMs: MonoMs; readonly isOnDemand?: boolean } | null;
  /** The capacity type that this caller requested, which a retry must repeat. Null before the first request. */
  readonly capacityType: CapacityType | null;
  /**
   * True if the previous attempt followed an on-demand request and failed. This attempt then uses its regular capacity
   * type, so that a lack of on-demand capacity cannot keep the slot empty.
   */
  readonly ignoresOnDemandRequest: boolean;
  /** The version of the slot record that holds another caller's claim, when this caller first saw it, and the claim's time. */
  readonly otherClaim: { readonly etag: string; readonly firstSeenMs: MonoMs; readonly atMs: WallMs } | null;
  /** True if a node may exist that nobody has reported, because a response was lost or another caller fell silent. */
  readonly mayHaveLaunched: boolean;
  /** When reading or claiming the slot record began to fail, or null if S3 works. */
  readonly recordUnavailableSinceMs: MonoMs | null;
  /** True if this caller has already left the sizer time to choose smaller sizes. */
  readonly hasAwaitedSizer: boolean;
  /** The count that is in progress, or null if there is none. */
  readonly census: Census | null;
  /** True if a count has allowed the launch, and the caller has kept its claim since. */
  readonly isAdmitted: boolean;
  /** Why the last count has held the launch back, or null if it has not. */
  readonly hold: Hold | null;
}

export type ProvisioningEvent =
  /** The slot has a new node, which this caller or another one launched. */
  | 'launched'
  /** The attempt launched no node, and a later attempt follows. */
  | 'nothing-launched'
  /** The attempt asked for some of the pools and launched no node. An attempt with other pools follows at once. */
  | 'widened'
  /** The node ended or did not boot in time, and the next generation follows. */
  | 'ended'
  /** The launch was throttled or its outcome is unknown, and it will be retried. */
  | 'no-answer'
  /** The launch failed because of a configuration error, and it will be retried. */
  | 'operator-action-required'
  /** The launch has begun to wait, and `hold` says for what. */
  | 'held'
  /** A best-effort provisioning stops without a node. */
  | 'given-up';

const NEW_ATTEMPT: AttemptState = {
  retries: 0,
  searchingSinceMs: null,
  launched: null,
  capacityType: null,
  ignoresOnDemandRequest: false,
  otherClaim: null,
  mayHaveLaunched: false,
  recordUnavailableSinceMs: null,
  hasAwaitedSizer: false,
  census: null,
  isAdmitted: false,
  hold: null,
};

export function startProvisioning(
  kind: Provisioning['kind'],
  slotLaunch: SlotLaunch,
  ctx: Context,
  listed: readonly NodeView[] = [],
): Provisioning {
  return {
    slot: slotLaunch.slot,
    kind,
    purpose: 'fill',
    slotLaunch,
    stage: 'slot-record',
    event: null,
    isCallOpen: false,
    dueMs: ctx.nowMs,
    startedMs: ctx.nowMs,
    etag: null,
    failedAttempts: 0,
    lastError: null,
    claimant: Math.floor(ctx.rng.next() * 2 ** 48).toString(36),
    plan: null,
    round: null,
    listed,
    ...NEW_ATTEMPT,
    // Only a caller that has stopped to run the sizer itself starts at a later attempt.
    hasAwaitedSizer: slotLaunch.attempt > 0,
  };
}

/** Forgets the progress of the current attempt, once its result is known. */
export const resetAttempt = (state: Provisioning): Provisioning => ({ ...state, ...NEW_ATTEMPT });

/** Takes over a new list of the nodes in the slot. */
export const withSlotNodes = (state: Provisioning, slotNodes: readonly NodeView[]): Provisioning => ({
  ...state,
  listed: [...state.listed.filter(({ slotLaunch }) => slotLaunch?.slot !== state.slot), ...slotNodes],
});

/** Repeats the current stage after a backoff of at most 8 seconds. */
export const retrySoon = (state: Provisioning, ctx: Context): Provisioning => ({
  ...state,
  retries: state.retries + 1,
  dueMs: after(ctx.nowMs, backoffMs(state.retries, ctx.rng, 1_000, 8_000)),
});

/** Enters the stage `watch`. The first check is due one interval after the launch, or now if that time has passed. */
export function startWatching(
  state: Provisioning,
  instanceId: string,
  launchedMs: MonoMs,
  ctx: Context,
  isOnDemand = false,
): Provisioning {
  const dueMs = after(ctx.nowMs, Math.max(0, launchedMs + WATCH_INTERVAL_MS - ctx.nowMs));
  const launched = { instanceId, atMs: launchedMs, ...(isOnDemand && { isOnDemand }) };
  return { ...resetAttempt(state), launched, stage: 'watch', lastError: null, dueMs };
}

/**
 * Moves on to the next generation, because the node of the current one has ended or did not boot in time.
 * @param delayMs how long to wait first, if several nodes in a row have failed to boot
 */
export function advanceGeneration(state: Provisioning, ctx: Context, delayMs = 0): Provisioning {
  // A best-effort provisioning has had its one node, and does not launch another.
  if (state.kind === 'best-effort' && state.launched !== null) return { ...state, stage: 'over', event: 'given-up' };
  return {
    ...resetAttempt(state),
    slotLaunch: { slot: state.slot, generation: state.slotLaunch.generation + 1, attempt: 0 },
    failedAttempts: state.failedAttempts + 1,
    stage: 'advance',
    dueMs: after(ctx.nowMs, delayMs),
    event: 'ended',
  };
}
