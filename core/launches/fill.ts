/**
 * Launches nodes for slots, in a function or in a node's turn (turn.ts). It drives the same state machine as all other
 * launches (slots/provisioning.ts), so two callers that race for a slot still launch only one node.
 *
 * This script does not wait for the node to join. It stops after one check that the instance has not
 * ended. If time runs out first, the next caller continues from the slot record in S3.
 */
import { type CloudCall, type CloudError, type NodeView, tagOutcome } from '../cloud/calls.ts';
import type { RetryOptions } from '../cloud/retry.ts';
import { type CloudScript, callAll, now, waitUntil } from '../cloud/script.ts';
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import { invariant, mustExist } from '../invariant.ts';
import { sizedSpec } from '../scaling/size.ts';
import { readSize } from '../scaling/stored-size.ts';
import { attemptCapacityType, type LaunchedBy, launchRecordCall } from '../slots/launch.ts';
import { planAttempt } from '../slots/plan.ts';
import { findFailedZones, placedNodes } from '../slots/pool-facts.ts';
import type { PoolFacts } from '../slots/pools.ts';
import { dueCall, handleResponse, markSent, withRefusalTime } from '../slots/provisioning.ts';
import { type HoldCause, type Provisioning, startProvisioning } from '../slots/provisioning-state.ts';
import { finalRefusal, refusalOf } from '../slots/refusal.ts';
import type { ReplacementReason } from '../slots/replacement-reasons.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import { type Context, type MonoMs, NEVER } from '../time.ts';
import { type LaunchSpecs, readLaunchSpecs } from './versions.ts';

/** The limit on simultaneous launches. The next round or run fills the remaining slots. */
export const MAX_FILLS = 50;

/**
 * A fill gives up after this many counts have held it back. That outlasts a race for the last place, and the delay with
 * which EC2 usually shows a termination. The next event or the next run of the reconciler tries again.
 */
const MAX_HOLDS = 3;

/** Launches a node for a slot generation. */
export interface FillAction {
  readonly type: 'fill';
  readonly slotLaunch: SlotLaunch;
  /**
   * - `required`: retry until a node is launched or time runs out
   * - `best-effort`: try once
   * - `return`: try once, and only with spot capacity
   * - `move`: try once, only in the zones with fewer nodes, and without a fallback to on-demand capacity
   * - `renew`: like `best-effort`, for a node that has reached its maximum age
   * - `spread`: try Spot and On-Demand once each, and never exceed a zone's share of Spot nodes
   */
  readonly kind: 'required' | 'best-effort' | 'return' | 'move' | 'renew' | 'spread';
  /** If set, the node gets the newest version, even though that version has not proved itself yet. */
  readonly isTrial?: true;
  /** If set, the node replaces one that EC2 is reclaiming, so it does not wait for the limit on launches. */
  readonly isForNotice?: true;
  /** Why the slot's node is replaced while it still runs. The launch record stores it. */
  readonly reason?: ReplacementReason;
  /** The slots of a batch, including this one. The others launch only if the first gets a node. */
  readonly batch?: readonly number[];
  /** The launches that follow if EC2 refuses this one. */
  readonly otherwise?: readonly FillAction[];
}

const SHARE_RULES: Readonly<Partial<Record<FillAction['kind'], Provisioning['shareRule']>>> = {
  return: 'spot-only',
  move: 'spot-only',
  spread: 'strict',
};

export interface FillOptions extends RetryOptions {
  /** Who is launching, as named in the launch records. Without it, no launch records are written. */
  readonly launchedBy?: LaunchedBy;
  /** The node that launches, if the caller is an agent. */
  readonly agent?: Pick<NodeView, 'instanceId' | 'slotLaunch'>;
  /** The cluster's nodes, from which the pools follow. Without them, the cluster counts as empty. */
  readonly nodes?: readonly NodeView[];
  /** The IDs of the nodes that have a notice or a rebalance recommendation. */
  readonly warned?: ReadonlySet<string>;
  /** If true, a fill ends when EC2 has refused its slot's size, because the caller can plan another. */
  readonly stopsAtRefusedSize?: boolean;
}

/** The outcome of one `fill` action. It is logged as it is, so its field names are part of the log format. */
export interface FillResult {
  /** The latest launch attempt. Its generation can be newer than the requested one if the slot record was ahead. */
  readonly slotLaunch: SlotLaunch;
  /** The node that now fills the slot, whoever launched it, or null if there is none. */
  readonly instanceId: string | null;
  /** The last error if no node was launched. It is null after a success, or if time ran out before any error. */
  readonly error: CloudError | null;
  /** True if the action was only meant to try once or has to wait, so that a lack of a node is no failure. */
  readonly optional: boolean;
  /** This is present if the fill has stopped, because EC2 refuses the slot's size. */
  readonly isSizeRefused?: true;
  /** This is present if only spot capacity was refused. The launch continues unless the sizer prefers smaller nodes. */
  readonly awaitsSizer?: true;
  /** This is present if the launch has to wait, and says for what. */
  readonly waitsFor?: HoldCause;
}

/** The progress of one `fill` action. */
interface SlotFill {
  readonly action: FillAction;
  /** The spec with the version to launch. */
  spec: Spec;
  /** The spec to try next if EC2 rejects that version, or null if there is no alternative. */
  alternativeSpec: Spec | null;
  provisioning: Provisioning;
  isDone: boolean;
  /** The launch failed and will not be retried. The fill is done once it has written that to the slot record. */
  isGivingUp: boolean;
  isSizeRefused?: true;
  /** True while the launch pauses, so that the sizer can choose smaller sizes. */
  awaitsSizer?: boolean;
  /** The node that this caller launched. It is null if there is none yet, or if another caller launched the node. */
  ownLaunch: { readonly slotLaunch: SlotLaunch; readonly instanceId: string } | null;
}

/**
 * A batch starts with one launch. During a shortage, each launch sends EC2 several requests, and those of a whole batch
 * could use up the account's request rate when lost nodes need it.
 */
export function* fillInBatches(
  fills: readonly FillAction[],
  spec: Spec,
  options: FillOptions,
): CloudScript<readonly FillResult[]> {
  const followers = fills.filter(({ batch, slotLaunch }) => batch !== undefined && batch[0] !== slotLaunch.slot);
  const leaders = fills.filter((fill) => !followers.includes(fill));
  const filled = yield* fillSlots(leaders, spec, options);
  const hasNode = (slot?: number): boolean =>
    filled.some(({ slotLaunch, instanceId }) => slotLaunch.slot === slot && instanceId !== null);
  const allowed = followers.filter(({ batch }) => hasNode(batch?.[0]));
  // After a lost response, the launch may have a node all the same.
  const isRefused = ({ error, slotLaunch }: FillResult): boolean =>
    error !== null && refusalOf(error, slotLaunch) !== null;
  const next = filled.flatMap((result, index) => (isRefused(result) ? (leaders[index]?.otherwise ?? []) : []));
  const rest = yield* fillSlots(allowed, spec, options);
  return [...filled, ...rest, ...(next.length === 0 ? [] : yield* fillInBatches(next, spec, options))];
}

/** Fills all slots concurrently, and returns one result for each action, in the same order. */
export function* fillSlots(
  actions: readonly FillAction[],
  spec: Spec,
  options: FillOptions,
): CloudScript<readonly FillResult[]> {
  if (actions.length === 0) return [];
  const slots = new Set(actions.map(({ slotLaunch }) => slotLaunch.slot));
  invariant(slots.size === actions.length, 'A function has at most one launch in progress for each slot.');
  const launchSpecs = yield* readLaunchSpecs(spec);
  const start = yield* now();
  const fills = actions.map((action) => startFill(action, launchSpecs, options, start));
  for (let ctx = start; ctx.nowMs < options.untilMs; ctx = yield* now()) {
    yield* endDroppedFills(fills, spec, ctx);
    const due = takeDueCalls(fills, options, ctx);
    if (due.length === 0) {
      // When all fills are done, the next due time is NEVER, which also ends the loop.
      const dueMs = nextDueMs(fills);
      if (dueMs > options.untilMs) break;
      yield* waitUntil(dueMs);
      continue;
    }
    const responses = yield* callAll(due.map(({ call }) => call));
    const responded = yield* now();
    const retriesConfigErrors = responded.nowMs - start.nowMs < options.configRetryMs;
    for (const [index, { fill }] of due.entries()) {
      const response = responses[index];
      if (!mustExist(response, 'Every provisioning call of a function gets a response.')) continue;
      const handled = handleResponse(fill.provisioning, tagOutcome(response.call, response.outcome), spec, responded);
      const next = options.launchedBy === 'operator' ? withRefusalTime(fill.provisioning, handled, responded) : handled;
      fill.awaitsSizer = next.hasAwaitedSizer && !fill.provisioning.hasAwaitedSizer;
      advance(fill, next, retriesConfigErrors, responded.nowMs);
      if (options.stopsAtRefusedSize && fill.awaitsSizer) Object.assign(fill, { isDone: true, isSizeRefused: true });
      const hasFailed = next.event === 'nothing-launched' || fill.isGivingUp;
      if (options.stopsAtRefusedSize && hasFailed && finalRefusal(fill.spec, next, responded.wallMs) !== null) {
        Object.assign(fill, { isGivingUp: true, isSizeRefused: true });
      }
    }
  }
  // Nothing depends on the launch records, so they come last.
  yield* writeLaunchRecords(fills, spec, options);
  return fills.map(toResult);
}

/**
 * Ends the fills whose slots the deciding node has removed during their pause. Smaller nodes have taken over their
 * tasks, so the launch would add a node that nothing needs.
 */
function* endDroppedFills(fills: readonly SlotFill[], spec: Spec, { nowMs }: Context): CloudScript<void> {
  const resuming = fills.filter((fill) => fill.awaitsSizer && !fill.isDone && fill.provisioning.dueMs <= nowMs);
  const stored = resuming.length === 0 ? null : yield* readSize(spec);
  if (!stored?.ok) return;
  const slots = slotsOf(sizedSpec(spec, stored.value.record));
  for (const fill of resuming) fill.isDone = !slots.has(fill.provisioning.slot);
}

function startFill(
  action: FillAction,
  { forSlot, proven, newest }: LaunchSpecs,
  options: FillOptions,
  ctx: Context,
): SlotFill {
  // Provisioning has no kind for a return to spot. It runs as `required`, and `advance` stops it after one failure.
  const kind = action.kind === 'required' || action.kind === 'return' ? 'required' : 'best-effort';
  const firstChoice = (action.isTrial && newest) || forSlot(action.slotLaunch.slot);
  const purpose = options.launchedBy === 'operator' ? 'operator' : action.isForNotice ? 'interruption' : 'fill';
  const isVacant = purpose === 'fill' && action.kind === 'required' && action.reason === undefined;
  const shareRule = SHARE_RULES[action.kind];
  return {
    action,
    spec: firstChoice,
    // If EC2 rejects one version, the other is better than an empty slot. An optional launch leaves no slot empty.
    alternativeSpec: action.kind !== 'required' ? null : firstChoice === newest ? proven : newest,
    provisioning: { ...startProvisioning(kind, action.slotLaunch, ctx, options.nodes), purpose, isVacant, shareRule },
    isDone: false,
    isGivingUp: false,
    ownLaunch: null,
  };
}

const nextDueMs = (fills: readonly SlotFill[]): MonoMs =>
  Math.min(NEVER, ...fills.filter(({ isDone }) => !isDone).map(({ provisioning }) => provisioning.dueMs)) as MonoMs;

/** Returns the calls that are due, and marks them as sent. */
function takeDueCalls(
  fills: readonly SlotFill[],
  { warned }: FillOptions,
  ctx: Context,
): { fill: SlotFill; call: CloudCall }[] {
  return fills.flatMap((fill) => {
    if (fill.isDone) return [];
    if (fill.provisioning.shareRule === 'spot-only') skipOnDemandAttempt(fill);
    fill.provisioning = planAttempt(fill.provisioning, fill.spec, () => poolFacts(fill, warned, ctx), ctx.wallMs);
    fill.isDone = fill.provisioning.stage === 'over';
    const call = dueCall(fill.provisioning, fill.spec, ctx);
    if (call === null) return [];
    fill.provisioning = markSent(fill.provisioning, call);
    return [{ fill, call }];
  });
}

const poolFacts = (
  { action, provisioning, spec }: SlotFill,
  warned: FillOptions['warned'],
  ctx: Context,
): PoolFacts => ({
  nodes: placedNodes(provisioning.listed, ctx.wallMs, warned),
  failedZones: findFailedZones(provisioning.listed, spec, ctx.wallMs),
  purpose: action.kind === 'move' ? 'move' : 'fill',
  batch: action.batch,
});

/**
 * Moves on to the next spot attempt if the upcoming one would use on-demand capacity. A return or a move replaces a
 * node that works, which is not worth the on-demand price.
 */
function skipOnDemandAttempt(fill: SlotFill): void {
  const { provisioning, spec } = fill;
  const { slotLaunch, stage } = provisioning;
  if ((stage !== 'claim' && stage !== 'launch') || spec.launch.onDemandAfter === 0) return;
  if (attemptCapacityType(slotLaunch.attempt, spec.launch.onDemandAfter) === 'spot') return;
  fill.provisioning = { ...provisioning, slotLaunch: { ...slotLaunch, attempt: slotLaunch.attempt + 1 } };
}

/** Stores the provisioning state that follows a response, and decides whether the fill goes on. */
function advance(fill: SlotFill, next: Provisioning, retriesConfigErrors: boolean, nowMs: MonoMs): void {
  invariant(!fill.isDone, 'A finished fill has no call in flight.');
  const previousStage = fill.provisioning.stage;
  const { stage } = next;
  fill.provisioning = next;
  // Provisioning would check a new node only after a pause, but a fill checks it right away.
  const continueNow = (): void => {
    fill.provisioning = { ...next, dueMs: nowMs };
  };
  switch (next.event) {
    case 'launched':
      fill.ownLaunch = previousStage === 'launch' ? launchedNode(next) : null;
      // The fill is not done yet, because a reused client token can return an instance that terminated long ago.
      continueNow();
      return;
    case 'given-up':
      // Provisioning may still have to write the next attempt to the slot record.
      fill.isDone = stage === 'over';
      return;
    case 'nothing-launched':
      fill.isGivingUp = fill.action.kind === 'return';
      return;
    case 'operator-action-required':
      if (fill.alternativeSpec !== null) {
        fill.spec = fill.alternativeSpec;
        fill.alternativeSpec = null;
        // EC2 may have refused On-Demand only because of the version.
        if (next.waivedGeneration !== undefined)
          fill.provisioning = { ...next, waivedGeneration: undefined, round: null };
        return;
      }
      fill.isGivingUp = !retriesConfigErrors;
      fill.isDone = fill.isGivingUp && stage === 'slot-record';
      return;
    case 'ended':
      // The launched node has already ended, and provisioning continues with the next generation.
      fill.ownLaunch = null;
      return;
    case 'widened':
    case 'held':
    case 'no-answer':
      return;
    case null: {
      if (previousStage === 'record' && stage === 'watch') continueNow();
      const hasCheckedNode = previousStage === 'watch' && stage === 'watch';
      const hasRecordedFailure = fill.isGivingUp && stage === 'slot-record';
      const isHeld = previousStage === 'release' && (next.hold?.count ?? 0) >= MAX_HOLDS;
      if (stage === 'over' || hasCheckedNode || hasRecordedFailure || isHeld) fill.isDone = true;
    }
  }
}

function launchedNode({ slotLaunch, launched }: Provisioning): SlotFill['ownLaunch'] {
  if (!mustExist(launched, 'Provisioning knows the instance after a successful launch.')) return null;
  return { slotLaunch, instanceId: launched.instanceId };
}

/** Records who launched each of this caller's nodes, if there is time left. Errors are ignored. */
function* writeLaunchRecords(
  fills: readonly SlotFill[],
  spec: Spec,
  { launchedBy, agent, untilMs }: FillOptions,
): CloudScript<void> {
  const { nowMs, wallMs } = yield* now();
  if (launchedBy === undefined || nowMs >= untilMs) return;
  const launches = fills.flatMap(({ ownLaunch, action }) => (ownLaunch ? { ...ownLaunch, reason: action.reason } : []));
  const calls = launches.map(({ slotLaunch, instanceId, reason }) =>
    launchRecordCall(spec.bucket, {
      format: 1,
      slotLaunch,
      instanceId,
      by: agent === undefined || agent.slotLaunch?.slot === slotLaunch.slot ? launchedBy : 'peer',
      launchedBy: agent?.instanceId ?? null,
      reason,
      atMs: wallMs,
    }),
  );
  yield* callAll(calls);
}

function toResult({ action, provisioning, isSizeRefused, awaitsSizer }: SlotFill): FillResult {
  return {
    slotLaunch: provisioning.slotLaunch,
    optional: action.kind !== 'required' || awaitsSizer === true || provisioning.hold !== null,
    instanceId: provisioning.launched?.instanceId ?? null,
    error: provisioning.launched === null ? provisioning.lastError : null,
    ...(isSizeRefused && provisioning.launched === null && { isSizeRefused }),
    ...(awaitsSizer && { awaitsSizer }),
    ...(provisioning.hold !== null && { waitsFor: provisioning.hold.cause }),
  };
}
