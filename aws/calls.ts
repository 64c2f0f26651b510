import type { CallOf, Calls, CloudResult } from '@synkti/core/cloud/calls';
import { classify } from './errors.ts';

/** The options of each SDK call. */
export interface SendOptions {
  readonly abortSignal: AbortSignal;
}

/** The functions that make the calls of an interface such as `CloudCalls`. */
export type Handlers<C extends Calls<C>> = {
  readonly [Op in keyof C]: (call: Readonly<Parameters<C[Op]>[0]>, options: SendOptions) => Promise<ReturnType<C[Op]>>;
};

/** Makes a call. Never throws, and returns a result or an error within the timeout. */
export type Caller<C extends Calls<C>> = <Op extends keyof C>(
  call: CallOf<C, Op>,
  timeoutMs: number,
) => Promise<CloudResult<ReturnType<C[Op]>>>;

export const callerOf =
  <C extends Calls<C>>(handlers: Handlers<C>): Caller<C> =>
  (call, timeoutMs) =>
    within(timeoutMs, (abortSignal) => handlers[call.op](call, { abortSignal }));

/**
 * Returns within the timeout, even if the SDK ignores the signal. The SDK does this while it fetches credentials, for
 * example.
 */
export async function within<T>(timeoutMs: number, send: (signal: AbortSignal) => Promise<T>): Promise<CloudResult<T>> {
  const abort = new AbortController();
  let timer: NodeJS.Timeout | undefined;
  try {
    const late = new Promise<never>((_, reject) => {
      timer = setTimeout(() => {
        reject(new TimeoutError(`No response within ${timeoutMs} ms`));
        abort.abort();
      }, timeoutMs);
    });
    const sent = send(abort.signal);
    sent.catch(() => {});
    return { ok: true, value: await Promise.race([sent, late]) };
  } catch (error) {
    return { ok: false, error: classify(error) };
  } finally {
    clearTimeout(timer);
  }
}

class TimeoutError extends Error {
  override readonly name = 'TimeoutError';
}
