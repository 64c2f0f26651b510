/**
 * Launches nodes for slots with the same provisioning as the agents. If time runs out, the next caller continues from
 * the slot record in S3.
 */
import type { CloudCall, CloudError } from '../cloud.js';
import { capacityTypeOf, type LaunchedBy, launchRecordCall } from '../slots/launch.js';
import { dueCall, handleAnswer, markSent } from '../slots/provisioning.js';
import { type Provisioning, startProvisioning } from '../slots/provisioning-state.js';
import type { SlotLaunch } from '../slots/slot-generation.js';
import type { Spec } from '../spec/spec.js';
import { type Context, type MonoMs, NEVER } from '../time.js';
import type { FallbackAction } from './action.js';
import { callAll, now, type Script, waitUntil } from './script.js';
import { readLaunchSpecs } from './versions.js';

export type FillAction = FallbackAction & { readonly type: 'fill' };

export interface FillOptions {
  /** No call starts after this time. */
  readonly untilMs: MonoMs;
  /**
   * How long configuration errors are retried, in ms. New permissions and roles are effective only after a while. A
   * higher value delays the error message.
   */
  readonly repairMs: number;
  /** The function that launches the node, for the launch record. Absent: no record is written. */
  readonly launchedBy?: LaunchedBy;
}

export interface Filled {
  /** The latest launch attempt. The slot record can name a newer generation than the request. */
  readonly slotLaunch: SlotLaunch;
  /** Null: no node was launched. */
  readonly instanceId: string | null;
  /** The last error of a failed launch. Null if time ran out before the first error. */
  readonly error: CloudError | null;
  /** Whether the launch was best-effort. */
  readonly optional: boolean;
}

interface Filling {
  readonly action: FillAction;
  /** The spec with the version to launch. */
  spec: Spec;
  /** The next choice if EC2 rejects that version; null: there is none. */
  nextSpec: Spec | null;
  provisioning: Provisioning;
  done: boolean;
  /** Nothing was launched, and it must not retry. It is done when the slot record shows that. */
  tried: boolean;
  /** The node that EC2 launched for this caller. Null: no launch succeeded yet, or another caller launched the node. */
  answer: { readonly slotLaunch: SlotLaunch; readonly instanceId: string } | null;
}

export function* fillSlots(
  actions: readonly FillAction[],
  spec: Spec,
  options: FillOptions,
): Script<readonly Filled[]> {
  if (actions.length === 0) return [];
  const { ofSlot, newest } = yield* readLaunchSpecs(spec);
  const start = yield* now();
  const fillings = actions.map((action): Filling => {
    const provisioning = startProvisioning(
      action.kind === 'best-effort' ? 'best-effort' : 'required',
      action.slotLaunch,
      start,
    );
    const first = action.isTrial ? (newest ?? spec) : ofSlot(action.slotLaunch.slot);
    const nextSpec = first === newest || action.kind !== 'required' ? null : newest;
    return { action, spec: first, nextSpec, provisioning, done: false, tried: false, answer: null };
  });
  for (let ctx = start; ctx.nowMs < options.untilMs; ctx = yield* now()) {
    const due = dueNow(fillings, ctx);
    if (due.length === 0) {
      const nextMs = Math.min(NEVER, ...fillings.filter((f) => !f.done).map((f) => f.provisioning.dueMs)) as MonoMs;
      if (nextMs > options.untilMs) break;
      yield* waitUntil(nextMs);
      continue;
    }
    const answers = yield* callAll(due.map(({ call }) => call));
    const then = yield* now();
    due.forEach(({ filling }, i) => {
      const outcome = answers[i]?.outcome;
      if (outcome !== undefined)
        advance(filling, handleAnswer(filling.provisioning, outcome, spec, then), options, start, then);
    });
  }
  yield* recordLaunches(fillings, spec, options);
  return fillings.map(resultOf);
}

/** Runs last because nothing depends on the launch records. */
function* recordLaunches(fillings: readonly Filling[], spec: Spec, { launchedBy, untilMs }: FillOptions): Script<void> {
  const launched = fillings.flatMap(({ answer }) => answer ?? []);
  const { nowMs, wallMs } = yield* now();
  if (launchedBy === undefined || nowMs >= untilMs) return;
  const calls = launched.map(({ slotLaunch, instanceId }) =>
    launchRecordCall(spec.bucket, {
      format: 1,
      slotLaunch,
      instanceId,
      by: launchedBy,
      launchedBy: null,
      atMs: wallMs,
    }),
  );
  yield* callAll(calls);
}

function dueNow(fillings: readonly Filling[], ctx: Context): { filling: Filling; call: CloudCall }[] {
  return fillings.flatMap((filling) => {
    if (filling.done) return [];
    if (filling.action.kind === 'return') skipOnDemand(filling, filling.spec);
    const call = dueCall(filling.provisioning, filling.spec, ctx);
    if (call === null) return [];
    filling.provisioning = markSent(filling.provisioning, call);
    return [{ filling, call }];
  });
}

/** Skips an on-demand launch attempt. The next attempt uses spot capacity. */
function skipOnDemand(filling: Filling, spec: Spec): void {
  const { provisioning } = filling;
  const { slotLaunch } = provisioning;
  if (provisioning.stage !== 'claim' && provisioning.stage !== 'launch') return;
  if (capacityTypeOf(slotLaunch.attempt, spec.launch.onDemandAfter) === 'spot') return;
  filling.provisioning = { ...provisioning, slotLaunch: { ...slotLaunch, attempt: slotLaunch.attempt + 1 } };
}

function advance(filling: Filling, next: Provisioning, options: FillOptions, start: Context, ctx: Context): void {
  const before = filling.provisioning.stage;
  filling.provisioning = next;
  const { stage } = next;
  switch (next.event) {
    case 'launched':
      filling.answer = before === 'launch' ? answerOf(next) : null;
      // The token can belong to an instance that terminated long ago. Check the instance before it counts.
      filling.provisioning = { ...next, dueMs: ctx.nowMs };
      return;
    case 'given-up':
      // It still writes the next attempt.
      filling.done = stage === 'over';
      return;
    case 'nothing-launched':
      filling.tried = filling.action.kind === 'return';
      return;
    case 'operator-action-required':
      if (filling.nextSpec !== null) {
        filling.spec = filling.nextSpec;
        filling.nextSpec = null;
        return;
      }
      filling.tried = ctx.nowMs - start.nowMs >= options.repairMs;
      filling.done = filling.tried && stage === 'slot-record';
      return;
    case 'ended':
      filling.answer = null;
      return;
    case 'no-answer':
      return;
    case null:
      if (stage === 'over') filling.done = true;
      // Wait for the check of the instance, as above.
      if (before === 'record' && stage === 'watch') filling.provisioning = { ...next, dueMs: ctx.nowMs };
      if (before === 'watch' && stage === 'watch') filling.done = true;
      if (filling.tried && stage === 'slot-record') filling.done = true;
  }
}

const answerOf = ({ slotLaunch, launched }: Provisioning): Filling['answer'] =>
  launched === null ? null : { slotLaunch, instanceId: launched.instanceId };

function resultOf({ action, provisioning }: Filling): Filled {
  return {
    slotLaunch: provisioning.slotLaunch,
    optional: action.kind !== 'required',
    instanceId: provisioning.launched?.instanceId ?? null,
    error: provisioning.launched === null ? provisioning.lastError : null,
  };
}
