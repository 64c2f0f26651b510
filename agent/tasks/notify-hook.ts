/** Notifies a task of a drain with a POST request. */
import type { WallMs } from '../../core/time.js';
import { exchange } from '../http-client.js';

/** Errors that prove that no handler received the request. */
const UNREACHED = /^(ECONNREFUSED|EHOSTUNREACH|ENETUNREACH)$/;

interface Hook {
  readonly host: string;
  readonly url: string;
  readonly task: string;
  readonly deadlineMs: WallMs;
  readonly signal: AbortSignal;
}

/**
 * Returns why no handler received the request, or null if one may have. A handler can save before it responds, or exit
 * without a response.
 */
export async function callHook({ host, url, task, deadlineMs, signal }: Hook): Promise<string | null> {
  const { port, pathname, search } = new URL(url);
  const { status, problem } = await exchange({
    host,
    port: Number(port === '' ? 80 : port),
    path: `${pathname}${search}`,
    method: 'POST',
    body: JSON.stringify({ task, deadlineMs }),
    timeoutMs: Math.max(1_000, deadlineMs - Date.now()),
    maxBytes: 65_536,
    signal,
  });
  if (problem !== null) return UNREACHED.test(problem) ? problem : null;
  return status >= 200 && status < 300 ? null : `the service responded with status ${status}`;
}
