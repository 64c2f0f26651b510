/** Executes the actions of a decision. The order is safe if the function stops at any point. */

import type { CallOf, CloudCalls, CloudError, NodeView } from '../cloud.js';
import { findNodes, isLeaving, isLiveNode, isServing, newerHolder } from '../slots/nodes.js';
import type { Spec } from '../spec/spec.js';
import type { MonoMs } from '../time.js';
import type { FallbackAction } from './action.js';
import { targetGroups } from './cluster-snapshot.js';
import { type FillAction, type Filled, type FillOptions, fillSlots } from './fill.js';
import type { AnyCall, AnyOutcome, FallbackCalls } from './port.js';
import { call, callAll, now, pause, type Script } from './script.js';

export interface ActionOptions extends FillOptions {
  /** The SSM document that starts a drain. Null: there is none. */
  readonly drainDocument: string | null;
}

interface Tally {
  /** The number of successful calls, without launches. */
  carriedOut: number;
  readonly failures: Failure[];
}

export interface Done extends Readonly<Tally> {
  readonly filled: readonly Filled[];
}

/**
 * Deregisters nodes first and launches nodes last, because launches can take long. After the launches, it waits for the
 * nodes that replace interrupted ones.
 */
export function* carryOut(actions: readonly FallbackAction[], spec: Spec, options: ActionOptions): Script<Done> {
  const tally: Tally = { carriedOut: 0, failures: [] };
  const unproved: Unproved[] = [];
  const releases = actions.filter((action) => action.type === 'release');
  const others = actions.filter((action) => action.type !== 'fill' && action.type !== 'release');
  for (const round of [
    others.filter(({ type }) => type === 'deregister'),
    others.filter(({ type }) => type !== 'deregister'),
  ]) {
    for (const { call, outcome } of yield* callAll(round.flatMap((action) => callsOf(action, spec, options)))) {
      const open = openAfter(call, outcome);
      if (open === null) count(tally, call, outcome);
      else unproved.push(open);
    }
  }
  const fills = actions.filter((action): action is FillAction => action.type === 'fill');
  const { nowMs } = yield* now();
  const waiting = yield* release(releases, spec, nowMs, tally);
  const filled = yield* fillSlots(fills, spec, options);
  yield* release(waiting, spec, options.untilMs, tally);
  yield* verifyEffects(unproved, options.untilMs, tally);
  return { ...tally, filled };
}

/** A missing resource needs no removal. */
function count(tally: Tally, { op }: AnyCall, outcome: AnyOutcome): void {
  if (outcome.ok || (outcome.error.kind === 'not-found' && REMOVALS.has(op))) tally.carriedOut++;
  else tally.failures.push({ op, error: outcome.error });
}

const REMOVALS: ReadonlySet<AnyCall['op']> = new Set(['deregisterTarget', 'deleteOrphan']);

function callsOf(
  action: Exclude<FallbackAction, { readonly type: 'fill' | 'release' }>,
  spec: Spec,
  options: ActionOptions,
): readonly AnyCall[] {
  switch (action.type) {
    case 'deregister':
      return deregistrations(action.instanceId, spec);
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

type ReleaseAction = Extract<FallbackAction, { readonly type: 'release' }>;

/**
 * The time between two looks at the nodes. Agents write the state tags, which can be this old when EC2 interrupts many
 * nodes at the same time. A higher value leaves a node registered for longer.
 */
const LOOK_MS = 1_000;

/**
 * Deregisters interrupted nodes whose agents do not act, as soon as other nodes serve. Without another node, an
 * interrupted node serves until its replacement does.
 *
 * Looks at the nodes at least once, and until `untilMs` while nodes wait. Returns the nodes that nothing replaces yet.
 */
function* release(
  actions: readonly ReleaseAction[],
  spec: Spec,
  untilMs: MonoMs,
  tally: Tally,
): Script<readonly ReleaseAction[]> {
  let waiting = actions;
  while (waiting.length > 0) {
    yield* pause(LOOK_MS);
    const look = yield* call(findNodes(spec));
    if (look.ok) {
      const nodes = look.value;
      const open = waiting.filter(({ instanceId }) => needsRelease(instanceId, nodes));
      const ready = open.filter((action) => isReplaceable(action, nodes));
      // A node that never served has no requests to lose.
      const serving = new Set(nodes.filter(isServing).map((node) => node.instanceId));
      waiting = open.filter((action) => !ready.includes(action) && serving.has(action.instanceId));
      const calls = ready.flatMap(({ instanceId }) => deregistrations(instanceId, spec));
      for (const { call: one, outcome } of yield* callAll(calls)) count(tally, one, outcome);
    }
    if ((yield* now()).nowMs + LOOK_MS >= untilMs) break;
  }
  return waiting;
}

/** False if the agent acts after all, or the node has ended. */
function needsRelease(instanceId: string, nodes: readonly NodeView[]): boolean {
  const node = nodes.find((one) => one.instanceId === instanceId);
  return node !== undefined && isLiveNode(node) && !isLeaving(node);
}

/** True if another node serves and stays. A node with a newer one in its slot does not stay, whatever its tag says. */
const isReplaceable = ({ instanceId, interrupted }: ReleaseAction, nodes: readonly NodeView[]): boolean =>
  nodes.some(
    (one) =>
      one.instanceId !== instanceId &&
      isServing(one) &&
      !interrupted.has(one.instanceId) &&
      newerHolder(one, nodes) === null,
  );

const deregistrations = (instanceId: string, spec: Spec): readonly CallOf<CloudCalls, 'deregisterTarget'>[] =>
  targetGroups(spec).map((group) => ({ op: 'deregisterTarget', instanceId, ...group }));

/**
 * How long to wait for proof. A higher value keeps a function running longer. The reconciler repeats unfinished
 * actions.
 */
export const PROOF_TIMEOUT_MS = 60_000;
const RETRY_MS = 5_000;

export interface Failure {
  readonly op: AnyCall['op'];
  readonly error: CloudError;
}

type Unproved = CallOf<FallbackCalls, 'terminate' | 'findDrain'>;

/** Returns the call that proves the effect of another one, or null if its response is sufficient. */
function openAfter(call: AnyCall, outcome: AnyOutcome): Unproved | null {
  if (call.op === 'terminate') return !outcome.ok && outcome.error.kind === 'not-found' ? call : null;
  if (call.op !== 'sendDrain' || !outcome.ok) return null;
  return { op: 'findDrain', commandId: String(outcome.value), instanceId: call.instanceId };
}

/**
 * Verifies the effect of calls whose response does not prove it. EC2 may not find a new instance for minutes, so a
 * terminate call that finds none is repeated. SSM accepts commands for nodes that it cannot reach, so the node's result
 * is checked.
 *
 * Repeats the calls until each one proves its effect or time runs out.
 */
function* verifyEffects(calls: readonly Unproved[], untilMs: MonoMs, tally: Tally): Script<void> {
  const start = yield* now();
  let open = calls;
  while (open.length > 0) {
    const answers = yield* callAll(open);
    const isLast = (yield* now()).nowMs + RETRY_MS >= Math.min(untilMs, start.nowMs + PROOF_TIMEOUT_MS);
    const again: Unproved[] = [];
    for (const { call, outcome } of answers) {
      const error = errorOf(call, outcome);
      if (error === null) tally.carriedOut++;
      else if (isLast || error === NOT_DRAINED) tally.failures.push({ op: call.op, error });
      else again.push(call);
    }
    open = again;
    if (open.length > 0) yield* pause(RETRY_MS);
  }
}

const NOT_DRAINED: CloudError = { kind: 'unknown', code: 'DrainFailed', message: 'The node did not run the document.' };
const NOT_DELIVERED: CloudError = {
  kind: 'unknown',
  code: 'DrainNotDelivered',
  message: 'SSM accepted the command, but the node did not respond.',
};

function errorOf(call: Unproved, outcome: AnyOutcome): CloudError | null {
  if (!outcome.ok) return outcome.error;
  if (call.op === 'terminate' || outcome.value === 'done') return null;
  return outcome.value === 'failed' ? NOT_DRAINED : NOT_DELIVERED;
}
