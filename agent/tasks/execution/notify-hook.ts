/** Tells a task about a drain by sending a signal, or a POST request to its HTTP hook. */

import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import type { WallMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import { sendHttpRequest } from '../../base/http-client.ts';
import type { Program } from '../program/program.ts';
import type { ExecutionContext } from './execution-options.ts';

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

/**
 * Notifies the program by the task's method, and tells the worker how that went.
 * @param onMissed is called first if the program has certainly not got the notification
 */
export async function notifyProgram(
  program: Program | null,
  {
    spec,
    fencingToken,
    log,
    onEvent,
    deadlineMs,
    signal,
  }: ExecutionContext & Pick<HookRequest, 'deadlineMs' | 'signal'>,
  onMissed: () => void,
): Promise<void> {
  const [task, method] = [taskKey(spec), spec.checkpoint?.notify ?? ({ by: 'none' } as const)];
  void program?.commands?.onTaskStopping();
  const unanswered = await send(program, method, { task, deadlineMs, signal }).catch(
    (error): Unanswered => ({ reason: messageOf(error), mayHaveArrived: false }),
  );
  const names = program?.notifiedNames() ?? [];
  if (unanswered === null && names.length > 0) onEvent({ type: 'task-signaled', task, fencingToken, names });
  if (unanswered === null) return;
  const { reason, mayHaveArrived } = unanswered;
  if (!mayHaveArrived) onMissed();
  log('warn', 'task-not-notified', { task, fencingToken, by: method.by, why: reason });
  onEvent({ type: 'task-not-notified', task, fencingToken, ...(mayHaveArrived && { mayHaveArrived }) });
}

/** Returns null if a handler may have got the notification. The method `none` reaches none. */
async function send(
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
