/**
 * Asks a workload how many requests it is serving, at the `inFlightPath` from its spec. If the workload cannot say, the
 * driver counts its connections instead (see sockets.ts), because a drain does not wait for an unknown number of
 * requests.
 */
import { parseAnswers } from '@synkti/core/relay/recent';
import { sum } from '@synkti/core/sum';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { sendHttpRequest } from '../base/http-client.ts';
import type { RequestCounts } from './driver.ts';

const TIMEOUT_MS = SECOND_MS;
/** This leaves plenty of room for an LLM server's metrics page, which has about 100 kB. */
const MAX_RESPONSE_BYTES = 4 * MIB;

/** Matches the Prometheus metrics for running and waiting requests in vLLM, SGLang, TGI, and llama.cpp. */
const REQUEST_METRICS =
  /^(?:vllm:num_requests_(?:running|waiting)|sglang:num_(?:running|queue)_reqs|tgi_(?:batch_current|queue)_size|llamacpp:requests_(?:processing|deferred))(?:\{.*\})?[ \t]+(\d[\d.e+]*)/gm;

/** Returns null if the workload has no such path or does not respond with a valid count. */
export async function fetchRequestCounts(
  host: string,
  port: number,
  path: string | null,
): Promise<RequestCounts | null> {
  if (path === null) return null;
  const { status, body } = await sendHttpRequest({
    host,
    port,
    path,
    timeoutMs: TIMEOUT_MS,
    maxBytes: MAX_RESPONSE_BYTES,
  });
  return status === 200 ? parseRequestCounts(body) : null;
}

/**
 * Accepts `7`, `{"inFlight": 7}`, `{"inFlight": 7, "requests": 1200}`, vLLM's `{"server_load": 7}`, and the metrics
 * pages of LLM servers. An answer relay also reports its recent statistics in the field `answers`.
 */
export function parseRequestCounts(body: string): RequestCounts | null {
  let value: unknown;
  try {
    value = JSON.parse(body);
  } catch {
    return parseMetricsPage(body);
  }
  const fields = typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : { inFlight: value };
  const inFlight = fields.inFlight ?? fields.server_load;
  if (!isCount(inFlight)) return null;
  const answers = parseAnswers(fields.answers) === null ? {} : { answers: String(fields.answers) };
  return { inFlight, total: isCount(fields.requests) ? fields.requests : null, ...answers };
}

const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0;

function parseMetricsPage(text: string): RequestCounts | null {
  const counts = [...text.matchAll(REQUEST_METRICS)].map(([, count]) => Number(count));
  if (counts.length === 0) return null;
  return { inFlight: Math.ceil(sum(counts)), total: null };
}
