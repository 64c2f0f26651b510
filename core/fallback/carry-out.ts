/**
 * Executes the actions of a decision. Lambda can stop a function at any point, so the order matters:
 *
 *     1. Deregister nodes, so that they get no new requests by the time they are terminated.
 *     2. Terminate nodes, request drains, delete orphans, and write reports.
 *     3. Deregister the interrupted nodes whose traffic another node can already take.
 *     4. Launch nodes. This comes late because it can use up all the remaining time.
 *     5. Deregister the other interrupted nodes as their replacements start to serve.
 *     6. Verify the calls from step 2 whose response did not prove that they took effect.
 */

import type { CallOf, CloudCalls, CloudError, NodeView } from '../cloud/calls.ts';
import type { AnyCall, AnyOutcome, FallbackCalls } from '../cloud/fallback-calls.ts';
import { call, callAll, now, pause, type Script } from '../cloud/script.ts';
import { type FillOptions, type FillResult, fillInBatches } from '../launches/fill.ts';
import { findNodes, hasServed } from '../slots/nodes.ts';
import type { Spec } from '../spec/spec.ts';
import type { MonoMs } from '../time.ts';
import { MINUTE_MS, SECOND_MS } from '../units.ts';
import type { ActionOfType, FallbackAction } from './action.ts';
import { targetGroups } from './cluster-snapshot.ts';
import { canShiftTraffic, releaseDueMs } from './hold.ts';

export interface ActionOptions extends FillOptions {
  /** The SSM document that starts a drain, or null if this function cannot request drains. */
  readonly drainDocument: string | null;
}

export interface FailedCall {
  readonly op: AnyCall['op'];
  readonly error: CloudError;
  /** The instance that a failed `terminate` was for. */
  readonly instanceId?: string;
}

/** Collects the outcomes of all actions except launches. */
interface Tally {
  successes: number;
  readonly failures: FailedCall[];
}

export interface ActionResults extends Readonly<Tally> {
  /** One result for each `fill` action that was tried. */
  readonly filled: readonly FillResult[];
}

export function* carryOut(
  actions: readonly FallbackAction[],
  spec: Spec,
  options: ActionOptions,
): Script<ActionResults> {
  const tally: Tally = { successes: 0, failures: [] };
  const releases = actions.filter((action) => action.type === 'release');
  const fills = actions.filter((action) => action.type === 'fill');
  const immediate = actions.filter((action) => action.type !== 'fill' && action.type !== 'release');

  const deregistrations = immediate.filter(({ type }) => type === 'deregister');
  const others = immediate.filter(({ type }) => type !== 'deregister');
  const verifications: Verification[] = [];
  const terminated = new Set<string>();
  const batches = [deregistrations, others];
  for (const batch of batches) {
    for (const { call, outcome } of yield* callAll(batch.flatMap((action) => callsFor(action, spec, options)))) {
      if (call.op === 'terminate' && outcome.ok) terminated.add(call.instanceId);
      const verification = verificationFor(call, outcome);
      if (verification === null) recordOutcome(tally, call, outcome);
      else verifications.push(verification);
    }
    const substitutes = batch.flatMap(
      (action) => (action.type === 'end' && wasRefused(action, tally) && action.otherwise) || [],
    );
    if (substitutes.length > 0) batches.push(substitutes);
  }

  // With the current time as the deadline, this checks the nodes only once.
  const stillServing = yield* deregisterWhenReplaced(releases, spec, (yield* now()).nowMs, tally);
  const nodes = options.nodes?.map((node) => (terminated.has(node.instanceId) ? shuttingDown(node) : node));
  const filled = yield* fillInBatches(fills, spec, { ...options, ...(nodes && { nodes }) });
  yield* deregisterWhenReplaced(stillServing, spec, options.untilMs, tally);
  yield* verifyEffects(verifications, options.untilMs, tally);
  return { ...tally, filled };
}

/** True if EC2 has refused to terminate an instance, and a retry would not help. */
export const isRefusedTermination = ({ op, error }: FailedCall): boolean =>
  op === 'terminate' && error.kind === 'configuration';

const wasRefused = ({ instanceId }: ActionOfType<'end'>, { failures }: Tally): boolean =>
  failures.some((failure) => isRefusedTermination(failure) && failure.instanceId === instanceId);

/** The node as EC2 will soon list it, after a call has terminated it. */
const shuttingDown = (node: NodeView): NodeView => ({
  ...node,
  state: 'shutting-down',
  endReason: node.endReason ?? 'Client.UserInitiatedShutdown',
});

/** These calls remove something, so they have reached their goal if it does not exist. */
const REMOVALS: ReadonlySet<AnyCall['op']> = new Set(['deregisterTarget', 'deleteOrphan']);

function recordOutcome(tally: Tally, made: AnyCall, outcome: AnyOutcome): void {
  const { op } = made;
  if (outcome.ok || (outcome.error.kind === 'not-found' && REMOVALS.has(op))) tally.successes++;
  else tally.failures.push({ op, error: outcome.error, ...(op === 'terminate' && { instanceId: made.instanceId }) });
}

/** An action that translates directly into calls, without waiting for anything. */
type ImmediateAction = Exclude<FallbackAction, ActionOfType<'fill' | 'release'>>;

function callsFor(action: ImmediateAction, spec: Spec, options: ActionOptions): readonly AnyCall[] {
  switch (action.type) {
    case 'deregister':
      return deregisterCalls(action.instanceId, spec);
    case 'drain':
      if (options.drainDocument === null) return [];
      return [{ op: 'sendDrain', document: options.drainDocument, instanceId: action.instanceId }];
    case 'end':
      return [{ op: 'terminate', instanceId: action.instanceId }];
    case 'delete-orphan':
      return [{ op: 'deleteOrphan', kind: action.orphan.kind, id: action.orphan.id }];
    case 'report':
      return [{ op: 'putObject', bucket: spec.bucket, key: action.key, body: action.body }];
  }
}

const deregisterCalls = (instanceId: string, spec: Spec): readonly CallOf<CloudCalls, 'deregisterTarget'>[] =>
  targetGroups(spec).map((group) => ({ op: 'deregisterTarget', instanceId, ...group }));

type ReleaseAction = ActionOfType<'release'>;

/**
 * The pause before each check of the nodes. When EC2 interrupts many nodes at once, their agents can take this long to
 * update their state tags. A higher value leaves an interrupted node registered for longer.
 */
const NODE_POLL_MS = SECOND_MS;

/**
 * Deregisters interrupted nodes whose agents have not reacted, as soon as another node can take their traffic. If there
 * is no such node, an interrupted node keeps serving until its replacement is ready.
 *
 * Checks the nodes at least once, and keeps polling until `untilMs`. Returns the actions that are still waiting.
 */
function* deregisterWhenReplaced(
  actions: readonly ReleaseAction[],
  spec: Spec,
  untilMs: MonoMs,
  tally: Tally,
): Script<readonly ReleaseAction[]> {
  let waiting = actions;
  let pauseMs = NODE_POLL_MS;
  while (waiting.length > 0) {
    yield* pause(pauseMs);
    const listing = yield* call(findNodes(spec));
    const { wallMs } = yield* now();
    pauseMs = NODE_POLL_MS;
    if (listing.ok) {
      const nodes = listing.value;
      const open = waiting.flatMap((action) => {
        const node = nodes.find(({ instanceId }) => instanceId === action.instanceId);
        const dueMs = releaseDueMs(action, node);
        return node === undefined || dueMs === null ? [] : [{ action, node, dueMs }];
      });
      const replaced = open.filter(({ action, dueMs }) => dueMs <= wallMs && canShiftTraffic(action, nodes));
      // Only a node that has served is worth waiting for. Another one has no requests to lose.
      const left = open.filter((one) => !replaced.includes(one) && hasServed(one.node));
      waiting = left.map(({ action }) => action);
      pauseMs = Math.max(NODE_POLL_MS, Math.min(...left.map(({ dueMs }) => dueMs - wallMs)));
      const calls = replaced.flatMap(({ action }) => deregisterCalls(action.instanceId, spec));
      for (const response of yield* callAll(calls)) recordOutcome(tally, response.call, response.outcome);
    }
    if ((yield* now()).nowMs + pauseMs >= untilMs) break;
  }
  return waiting;
}

/**
 * How long to keep verifying that calls took effect. A higher value keeps the function running for longer. The
 * reconciler catches up on whatever remains undone.
 */
export const VERIFY_TIMEOUT_MS = MINUTE_MS;
const VERIFY_RETRY_MS = 5 * SECOND_MS;

/** A call whose success proves that an earlier call took effect. */
type Verification = CallOf<FallbackCalls, 'terminate' | 'findDrain'>;

/** Returns the call that verifies an earlier one, or null if the earlier call's outcome is conclusive. */
function verificationFor(call: AnyCall, outcome: AnyOutcome): Verification | null {
  // EC2 may not find a new instance for minutes, so "not found" does not mean that it is gone. Terminate it again.
  if (call.op === 'terminate') return !outcome.ok && outcome.error.kind === 'not-found' ? call : null;
  // SSM accepts commands even for nodes that it cannot reach. Ask whether the node ran this one.
  if (call.op === 'sendDrain' && outcome.ok) {
    return { op: 'findDrain', commandId: String(outcome.value), instanceId: call.instanceId };
  }
  return null;
}

/** Repeats each verification until it succeeds, fails for good, or time runs out. */
function* verifyEffects(verifications: readonly Verification[], untilMs: MonoMs, tally: Tally): Script<void> {
  const deadlineMs = Math.min(untilMs, (yield* now()).nowMs + VERIFY_TIMEOUT_MS);
  let pending = verifications;
  while (pending.length > 0) {
    const responses = yield* callAll(pending);
    const isLastAttempt = (yield* now()).nowMs + VERIFY_RETRY_MS >= deadlineMs;
    const retries: Verification[] = [];
    for (const { call, outcome } of responses) {
      const error = verificationError(call, outcome);
      if (error === null) tally.successes++;
      else if (isLastAttempt || error === DRAIN_FAILED) tally.failures.push({ op: call.op, error });
      else retries.push(call);
    }
    pending = retries;
    if (pending.length > 0) yield* pause(VERIFY_RETRY_MS);
  }
}

const DRAIN_FAILED: CloudError = {
  kind: 'unknown',
  code: 'DrainFailed',
  message: 'The node did not run the document.',
};
const DRAIN_NOT_DELIVERED: CloudError = {
  kind: 'unknown',
  code: 'DrainNotDelivered',
  message: 'SSM accepted the command, but the node did not respond.',
};

function verificationError(call: Verification, outcome: AnyOutcome): CloudError | null {
  if (!outcome.ok) return outcome.error;
  if (call.op === 'terminate' || outcome.value === 'done') return null;
  return outcome.value === 'failed' ? DRAIN_FAILED : DRAIN_NOT_DELIVERED;
}
