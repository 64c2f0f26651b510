/** Runs a script (cloud/script.ts) in the steps of a node. */
import type { AnyOutcome } from '../cloud/fallback-calls.ts';
import type { CloudScript } from '../cloud/script.ts';
import { success } from '../result.ts';
import type { Writable } from './access.ts';
import { awsTimeMs } from './aws-time.ts';
import { sendCall } from './calls.ts';
import type { RunningScript } from './script-state.ts';
import type { Step } from './step.ts';

/** A client has four sockets. One stays free for the node's own calls, and no call spends its timeout in a queue. */
const AT_ONCE = 3;

export const startScript = <T>(script: CloudScript<T>): RunningScript<T> => ({
  next: script.next.bind(script),
  calls: [],
  outcomes: [],
});

/** Takes the script as far as it can go in this step. Returns its result, or null while it waits. */
export function advanceScript<T>(state: NoInfer<Writable<'calls'>>, running: RunningScript<T>, step: Step): T | null {
  for (;;) {
    const { calls, outcomes } = running;
    for (const [index, call] of calls.entries()) {
      if (outcomes[index] !== undefined) continue;
      if (call.op === 'now' || call.op === 'wait') {
        if (call.op === 'wait' && step.scheduleIfFuture(call.untilMs)) continue;
        outcomes[index] = success({ nowMs: step.nowMs, wallMs: awsTimeMs(state, step), rng: step.rng });
      } else if (outcomes.filter((outcome) => outcome === null).length < AT_ONCE) {
        outcomes[index] = null;
        sendCall(state, 'script', call, (_, outcome) => outcomes.splice(index, 1, outcome), step);
      }
    }
    const known = outcomes.filter((outcome): outcome is AnyOutcome => outcome != null);
    if (known.length < calls.length) return null;
    const next = running.next(known);
    if (next.done) return next.value;
    running.calls = next.value;
    running.outcomes = [];
  }
}
