import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import type { Script } from '../../cloud/script.ts';
import type { Context } from '../../time.ts';
import { at } from '../fixtures.ts';

/** The duration of a call in virtual time, in ms. */
const CALL_MS = 100;
const MAX_STEPS = 10_000;

/** Runs a script with the responses of a test. Fails if the script does not end. */
export function play<T>(script: Script<T>, answer: (call: AnyCall, ctx: Context) => AnyOutcome, clock = at) {
  const calls: AnyCall[] = [];
  let nowMs = 0;
  let step = script.next();
  for (let i = 0; !step.done; i++) {
    if (i > MAX_STEPS) throw new Error('The script does not end.');
    const callsBefore = calls.length;
    const outcomes = step.value.map((call) => {
      if (call.op === 'wait') nowMs = Math.max(nowMs, call.untilMs);
      if (call.op === 'wait' || call.op === 'now') return ok(clock(nowMs));
      calls.push(call);
      return answer(call, clock(nowMs));
    });
    if (calls.length > callsBefore) nowMs += CALL_MS;
    step = script.next(outcomes);
  }
  return { result: step.value, calls, ops: calls.map(({ op }) => op), tookMs: nowMs };
}

export const ok = (value: unknown): AnyOutcome => ({ ok: true, value });
