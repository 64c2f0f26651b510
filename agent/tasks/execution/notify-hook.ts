/** Tells a task about a drain by sending a signal, or a POST request to its HTTP hook. */

import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { WallMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import { sendHttpRequest } from '../../base/http-client.ts';
import type { Program } from '../program/program.ts';

/** These errors prove that the request did not reach a handler. */
const UNREACHABLE_CODES = /^(ECONNREFUSED|EHOSTUNREACH|ENETUNREACH)$/;

interface HookRequest {
  /** The program's address. It replaces the host in `url`, so that a task cannot direct the request elsewhere. */
  readonly host: string;
  readonly url: string;
  readonly task: string;
  readonly deadlineMs: WallMs;
  readonly signal: AbortSignal;
}

/** Why no save will follow a notification. */
interface Unanswered {
  readonly reason: string;
  /** True if the program may have got it all the same, so that its exit can be a reaction. */
  readonly mayHaveArrived: boolean;
}

/** Returns null if a handler may have got the notification. The method `none` reaches none. */
export async function notifyProgram(
  program: Program | null,
  method: NonNullable<TaskSpec['checkpoint']>['notify'],
  request: Omit<HookRequest, 'host' | 'url'>,
): Promise<Unanswered | null> {
  if (program === null || method.by === 'none') return { reason: 'the program has ended', mayHaveArrived: false };
  if (method.by === 'signal') {
    const reason = await program.notify(method.skips);
    return reason === null ? null : { reason, mayHaveArrived: program.notifiedNames().length > 0 };
  }
  await program.expectNotification();
  return callHook({ ...request, host: await program.host(), url: method.url });
}

/**
 * Sends the POST request. Returns the reason if the notification certainly failed, or null if a handler may have
 * received it. A missing response is not a failure, because a handler may save before it responds, or exit without
 * responding.
 */
async function callHook({ host, url, task, deadlineMs, signal }: HookRequest): Promise<Unanswered | null> {
  const { port, pathname, search } = new URL(url);
  const { status, problem } = await sendHttpRequest({
    host,
    port: Number(port === '' ? 80 : port),
    path: `${pathname}${search}`,
    method: 'POST',
    body: JSON.stringify({ task, deadlineMs }),
    timeoutMs: Math.max(SECOND_MS, deadlineMs - Date.now()),
    maxBytes: 65_536,
    signal,
  });
  if (problem !== null) return UNREACHABLE_CODES.test(problem) ? { reason: problem, mayHaveArrived: false } : null;
  const reason = `the service responded with status ${status}`;
  return status >= 200 && status < 300 ? null : { reason, mayHaveArrived: true };
}
