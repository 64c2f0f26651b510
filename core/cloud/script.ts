/**
 * A script is a short job, written as a generator: a fallback function, or a change of the task queue. It yields calls
 * and is resumed with their outcomes, so it does no I/O itself. It may stop after any call. The hosts are
 * aws/fallback/run.ts for the fallback functions, node/script.ts for nodes, and the two files run-script.ts for calls to the
 * task queue.
 *
 * Why generators here, when nodes use steps (core/node/step.ts)? An agent runs for days and handles many activities at
 * once. Any event, such as an interruption notice, can overtake a call in flight, so the agent needs explicit state
 * that every step can inspect and change. A script has one short job, and nothing interrupts it: it reads, decides,
 * acts, and returns. As steps, that sequence would need a state machine that only remembers which line comes next. A
 * generator reads from top to bottom and is just as deterministic. Where both need the same protocol, it is written as
 * steps, and a script drives it: see launches/fill.ts.
 */

import { invariant } from '../invariant.ts';
import { failure } from '../result.ts';
import { after, type Context, type MonoMs } from '../time.ts';
import type { CallOf, CloudCall, CloudResult } from './calls.ts';
import type { AnyCall, AnyOutcome, FallbackCalls } from './fallback-calls.ts';
import type { StoreCalls } from './store-calls.ts';

/** Waits, or only reads the clock. Its outcome is always a success with the host's `Context`. */
export type ClockCall = { readonly op: 'wait'; readonly untilMs: MonoMs } | { readonly op: 'now' };

/**
 * Yields calls of the type `C` that can be made concurrently, is resumed with their outcomes in the same order, and
 * returns a `T`. One script runs another with `yield*`.
 */
export type Script<T, C = AnyCall | ClockCall> = Generator<readonly C[], T, readonly AnyOutcome[]>;

/** A script that a node can run too. */
export type CloudScript<T> = Script<T, CloudCall | ClockCall>;

type Calls = FallbackCalls & StoreCalls;
type Outcome<C extends CallOf<Calls>> = CloudResult<ReturnType<Calls[C['op']]>>;

export const CONCURRENT_CALLS = 16;

/** Makes one call. It never throws: a failure is part of the outcome. */
export function* call<C extends CallOf<Calls>>(request: C): Script<Outcome<C>, C> {
  return outcomeAt<C>(yield [request], 0);
}

/** Makes concurrent calls, and returns each call with its outcome, in the original order. */
export function* callAll<C extends CallOf<Calls>>(
  calls: readonly C[],
): Script<readonly { readonly call: C; readonly outcome: Outcome<C> }[], C> {
  const outcomes = calls.length === 0 ? [] : yield calls;
  return calls.map((request, index) => ({ call: request, outcome: outcomeAt<C>(outcomes, index) }));
}

const MISSING_OUTCOME: AnyOutcome = failure({
  kind: 'unknown',
  code: 'NoAnswer',
  message: 'The host returned no response.',
});

/** A generator has a single type for all its responses, so this is where an outcome gets the type of its call back. */
function outcomeAt<C extends CallOf<Calls>>(outcomes: readonly AnyOutcome[], index: number): Outcome<C> {
  invariant(index < outcomes.length, 'The host of a script returns an outcome for every call.');
  return (outcomes[index] ?? MISSING_OUTCOME) as Outcome<C>;
}

/** A node writes an object at most every few seconds, so more conflicts in a row than this are unlikely. */
export const MAX_CONFLICTS = 10;

/** What a script has decided after reading an object. The write has the condition that the object is unchanged. */
export interface Decision<T, W> {
  readonly write?: W;
  readonly result: T;
}

/**
 * Carries out a conditional update, and starts over if somebody else was faster. Returns the result of the decision that
 * took effect, or null if a request failed or the object kept changing.
 * @param decide reads the object, and returns null if that fails
 */
export function* conditionalUpdate<T, C, W extends CallOf<Calls>>(
  decide: () => Script<Decision<T, W> | null, C>,
  tries = MAX_CONFLICTS,
): Script<T | null, C | W> {
  for (let n = 0; n < tries; n++) {
    const decision = yield* decide();
    if (decision === null) return null;
    if (decision.write === undefined) return decision.result;
    const written = yield* call(decision.write);
    if (written.ok) return decision.result;
    if (written.error.kind !== 'conflict') return null;
  }
  return null;
}

/** Runs scripts side by side, and returns their results in the same order. */
export function* together<T, C>(scripts: readonly Script<T, C>[]): Script<T[], C> {
  const results: T[] = [];
  for (let at = 0; at < scripts.length; at += CONCURRENT_CALLS) {
    const running = scripts.slice(at, at + CONCURRENT_CALLS).map((script) => ({ script, step: script.next() }));
    while (running.some(({ step }) => !step.done)) {
      const outcomes = [...(yield running.flatMap(({ step }) => (step.done ? [] : step.value)))];
      for (const one of running) {
        if (!one.step.done) one.step = one.script.next(outcomes.splice(0, one.step.value.length));
      }
    }
    results.push(...running.map(({ step }) => step.value as T));
  }
  return results;
}

/** Returns the current time, along with the host's source of randomness. */
export function* now(): Script<Context, ClockCall> {
  return ((yield [{ op: 'now' }])[0] as { readonly value: Context }).value;
}

export function* waitUntil(untilMs: MonoMs): Script<void, ClockCall> {
  yield [{ op: 'wait', untilMs }];
}

export function* pause(durationMs: number): Script<void, ClockCall> {
  yield* waitUntil(after((yield* now()).nowMs, durationMs));
}
