/**
 * Sends calls to AWS through the host, and routes each response to its handler. A handler runs at most once: with the
 * host's `outcome` event, or with an error if that event does not arrive in time.
 */
import type { NodeCall, Outcome } from '../cloud/calls.ts';
import { failure } from '../result.ts';
import type { ReadonlyState, Writable } from './access.ts';
import type { ResponseHandler } from './calls-state.ts';
import type { NodeState } from './state.ts';
import type { Step } from './step.ts';

/** How long the host waits for a response from AWS. */
const TIMEOUT_MS = 5_000;
/** A launch gets more time, because a fleet request with many capacity pools is slow. */
const LAUNCH_TIMEOUT_MS = 15_000;
/** The host must report an outcome within the timeout. The node waits this much longer before it gives up. */
const GRACE_MS = 5_000;
const NO_RESPONSE: Outcome = failure({ kind: 'unknown', code: 'NoAnswer', message: 'No answer before the timeout.' });

/** Sends a call. A later step passes its outcome to `onResponse`. */
export function sendCall<Op extends NodeCall['op']>(
  // Without `NoInfer`, the compiler searches the whole state for `Op`, and gives up.
  { calls }: NoInfer<Writable<'calls'>>,
  purpose: string,
  call: NodeCall & { readonly op: Op },
  onResponse: ResponseHandler<NodeState, Outcome<Op>>,
  step: Step,
): void {
  const id = calls.nextId++;
  const timeoutMs = call.op === 'launch' ? LAUNCH_TIMEOUT_MS : TIMEOUT_MS;
  const expiresMs = step.wakeIn(timeoutMs + GRACE_MS);
  // The host reports the outcome under the call's ID, so the outcome belongs to this operation.
  calls.pending.set(id, { purpose, expiresMs, onResponse: onResponse as ResponseHandler<NodeState> });
  step.emit({ type: 'call', id, call, timeoutMs });
}

/** Sends a call whose outcome does not matter. */
export function sendAndForget({ calls }: Writable<'calls'>, call: NodeCall, step: Step): void {
  step.emit({ type: 'call', id: calls.nextId++, call, timeoutMs: TIMEOUT_MS });
}

/** Passes an outcome to the handler of its call. Late and duplicate outcomes are ignored. */
export function deliverOutcome(state: NodeState, id: number, outcome: Outcome, step: Step): void {
  const call = state.calls.pending.get(id);
  state.calls.pending.delete(id);
  call?.onResponse(state, outcome, step);
}

/** Fails the calls for which the host never reported an outcome. Such a call may still have taken effect. */
export function expireCalls(state: NodeState, step: Step): void {
  for (const [id, { expiresMs }] of state.calls.pending) {
    if (!step.scheduleIfFuture(expiresMs)) deliverOutcome(state, id, NO_RESPONSE, step);
  }
}

/** Stops waiting for the calls with this purpose, so that their handlers never run. */
export function abandonCalls({ calls }: Writable<'calls'>, purpose: string): void {
  for (const [id, call] of calls.pending) if (call.purpose === purpose) calls.pending.delete(id);
}

export function isCallPending({ calls }: ReadonlyState, purpose: string): boolean {
  for (const call of calls.pending.values()) if (call.purpose === purpose) return true;
  return false;
}
