/**
 * Decides when a request that the relay only forwards is sent again. Its client has nothing until the response is whole,
 * so it gets the patience of an answer (attempts.ts).
 *
 * Without a stream, a hung engine looks like a busy one. So a request that takes much longer than all recent ones gets a
 * copy, and the first response wins. No request is given up for its duration.
 */
import { isObject, jsonIn } from '../text/json.ts';
import { after, type MonoMs, monoMs, NEVER } from '../time.ts';
import { MINUTE_MS } from '../units.ts';
import { type Attempts, PATIENCE_MS } from './attempts.ts';
import { isAborted } from './chunks.ts';
import { PATHS } from './request.ts';

/** One copy would not be enough, because the load balancer can pick the hung engine for it, too. */
const MAX_OPEN = 3;
/** One more than for an answer, which can tell from its text that an engine has taken it. */
export const MAX_FORWARD_CRASHES = 5;
const RECENT_MS = 15 * MINUTE_MS;

/** The longest time that an engine has recently needed for a forwarded request. */
export class LongestResponse {
  #durationMs = 0;
  #atMs = monoMs(0);

  add(durationMs: number, nowMs: MonoMs): void {
    if (durationMs >= this.get(nowMs)) [this.#durationMs, this.#atMs] = [durationMs, nowMs];
  }

  get(nowMs: MonoMs): number {
    return nowMs - this.#atMs < RECENT_MS ? this.#durationMs : 0;
  }
}

/** Returns the time of the next request. Beside an open one, it is a copy. */
export function nextForwardMs({ open, retryMs }: Attempts, longestMs: number): MonoMs {
  const newest = open.at(-1);
  if (newest === undefined) return retryMs;
  if (open.length >= MAX_OPEN) return NEVER;
  return monoMs(Math.max(retryMs, after(newest.latestMs, Math.max(PATIENCE_MS, 2 * longestMs) * open.length)));
}

/** With the Responses API, an engine can run tools itself or in the background. Two engines must not do that for one request. */
export function canCopy(path: string, body: string): boolean {
  if (!path.startsWith(PATHS.responses)) return true;
  const request = jsonIn(body);
  if (!isObject(request) || request.background === true) return false;
  const tools: readonly unknown[] = Array.isArray(request.tools) ? request.tools : [];
  return tools.every((tool) => isObject(tool) && tool.type === 'function');
}

const ANSWER_PATHS: ReadonlySet<string> = new Set(Object.values(PATHS));

/** Whether a response with status 200 has only a part of an answer, because its engine stopped. */
export function isPartial(pathname: string, body: () => string): boolean {
  if (!ANSWER_PATHS.has(pathname)) return false;
  const response = jsonIn(body());
  return isObject(response) && isAborted(response);
}

/** Whether an event stream that the relay only forwards has its end. The ends of other APIs are unknown. */
export function hasEnd(pathname: string, lastEvents: string): boolean {
  if (pathname.startsWith(PATHS.responses)) return /response\.(completed|incomplete|failed)/.test(lastEvents);
  return !pathname.startsWith('/v1/audio/trans') || /\[DONE\]|\.done"/.test(lastEvents);
}

/**
 * Whether a path below `/v1/` belongs to `--enable-scale-out`. These endpoints are for the relay: they show the chat
 * template, and spend much CPU time on a small request. vLLM decodes a path, and ignores a line break at its end.
 */
export function isScaleOutPath(pathname: string): boolean {
  const decoded = pathname.replace(/%([0-9a-f]{2})/gi, (_, code: string) =>
    String.fromCharCode(Number.parseInt(code, 16)),
  );
  return !pathname.startsWith('/v1/models/') && /\/(de)?render(?![\w-])/i.test(decoded);
}
