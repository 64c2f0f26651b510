import type { AnyCall, AnyOutcome } from '@synkti/core/cloud/fallback-calls';
import type { ClockCall, Script } from '@synkti/core/cloud/script';
import { success } from '@synkti/core/result';
import type { Context, MonoMs } from '@synkti/core/time';

/** The timeouts of the agents. */
const TIMEOUT_MS = 5_000;
const LAUNCH_TIMEOUT_MS = 15_000;
/** The timeout for lists and copies. Thousands of nodes or volumes need many pages. */
const READ_TIMEOUT_MS = 20_000;
const LONG_READS: ReadonlySet<AnyCall['op']> = new Set([
  'findNodes',
  'findImpaired',
  'findInstanceTypes',
  'findOrphans',
  'renewObject',
]);
/** The number of simultaneous calls. It equals a client's sockets, so that no call spends its timeout in a queue. */
const AT_ONCE = 4;

/** Executes a call. Never throws. */
export type CallAws = (call: AnyCall, timeoutMs: number) => Promise<AnyOutcome>;

/** The dependencies of {@link runScript}. */
export interface ScriptParts {
  readonly callAws: CallAws;
  readonly clock: () => Context;
  readonly pause: (ms: number) => Promise<void>;
}

/** Ends all calls and pauses at this time, so a script can use no more than that. */
export const endingAt = ({ callAws, clock, pause }: ScriptParts, untilMs: MonoMs): ScriptParts => {
  const leftMs = (): number => Math.max(0, untilMs - clock().nowMs);
  return {
    callAws: (call, timeoutMs) => (leftMs() === 0 ? OUT_OF_TIME : callAws(call, Math.min(timeoutMs, leftMs()))),
    clock,
    pause: (ms) => pause(Math.min(ms, leftMs())),
  };
};

const OUT_OF_TIME: Promise<AnyOutcome> = Promise.resolve({
  ok: false,
  error: { kind: 'unknown', code: 'OutOfTime', message: 'The time of the function is over.' },
});

/** Runs a script with real calls and real time. Scripts limit their own duration. */
export async function runScript<T>(script: Script<T>, { callAws, clock, pause }: ScriptParts): Promise<T> {
  const carryOut = async (call: AnyCall | ClockCall): Promise<AnyOutcome> => {
    if (call.op === 'wait') await pause(Math.max(0, call.untilMs - clock().nowMs));
    return call.op === 'wait' || call.op === 'now' ? success(clock()) : callAws(call, timeoutOf(call));
  };
  let step = script.next();
  while (!step.done) step = script.next(await Promise.all(step.value.map(carryOut)));
  return step.value;
}

function timeoutOf({ op }: AnyCall): number {
  if (op === 'launch') return LAUNCH_TIMEOUT_MS;
  return LONG_READS.has(op) ? READ_TIMEOUT_MS : TIMEOUT_MS;
}

export const realPause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, Math.ceil(ms)));

/** Limits the number of simultaneous calls. The timeout of a call starts when it leaves the queue. */
export function limited(callAws: CallAws, atOnce = AT_ONCE): CallAws {
  const waiting: (() => void)[] = [];
  let busy = 0;
  return async (call, timeoutMs) => {
    if (busy >= atOnce) await new Promise<void>((resolve) => waiting.push(resolve));
    else busy++;
    try {
      return await callAws(call, timeoutMs);
    } finally {
      const next = waiting.shift();
      if (next === undefined) busy--;
      else next();
    }
  };
}
