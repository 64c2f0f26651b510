/**
 * Tells a hung vLLM from a busy one. vLLM's HTTP server and its engine are separate processes, so `/health` succeeds
 * while the engine hangs. The engine counts as hung if it has work, and has not finished a single step for a long time.
 *
 * The engine updates the metrics after each step, and never otherwise. That leaves two cases in which they rest:
 *
 * - An engine that hangs while it is idle goes on reporting no requests, however many wait in the HTTP server.
 * - The steps for a long prompt produce no token. They fill the KV cache, but not if the model has a state of fixed size.
 *
 * So the agent sends a request for one token, a probe, whenever the metrics rest. It need not be answered: a busy
 * engine queues it after the current step, and that changes the metrics. This is why a long queue is no hang, as it
 * would be for a check that waits for a token.
 */
import { MINUTE_MS, SECOND_MS } from '../units.ts';

/** What the metrics say about the engine. */
export interface EngineSample {
  /** A text that changes if the engine has made a step. */
  readonly figures: string;
  readonly hasRequests: boolean;
  /** An engine that its user has put to sleep makes no steps. */
  readonly isAsleep: boolean;
}

export interface EngineProgress {
  readonly figures: string;
  /** When the figures last changed, or the last probe was sent. */
  readonly quietSinceMs: number;
  /** Since when the engine has had work without making a step, or null if it has no work. */
  readonly stalledSinceMs: number | null;
}

export const NO_PROGRESS: EngineProgress = { figures: '', quietSinceMs: 0, stalledSinceMs: null };

/** Only series that the engine updates belong here. The HTTP server goes on counting the requests that it rejects. */
const STEP_SERIES =
  /^vllm:(num_requests_(?:running|waiting)|(?:kv|gpu)_cache_usage_perc|iteration_tokens_total_count|(?:prompt|generation)_tokens_total)(?:\{.*\})?[ \t]+(\S+)/gm;
const ASLEEP = /^vllm:engine_sleep_state\{.*sleep_state="awake".*\}[ \t]+0(?:\.0)?$/m;

/** Returns null if the page is not that of vLLM, or if vLLM runs with `--disable-log-stats`. */
export function readEngineSample(metricsPage: string): EngineSample | null {
  const series = [...metricsPage.matchAll(STEP_SERIES)];
  const counts = series.filter(([, name]) => name?.startsWith('num_requests')).map(([, , value]) => Number(value));
  if (counts.length === 0) return null;
  return {
    figures: series.map(([, , value]) => value).join(' '),
    hasRequests: counts.some((count) => count > 0),
    isAsleep: ASLEEP.test(metricsPage),
  };
}

/** A step has a limited number of tokens, and takes seconds at most on GPUs. The rest is for kernels that it compiles. */
const STEP_LIMIT_MS = 2 * MINUTE_MS;
/** On CPUs, one step of a long prompt can take minutes. */
const CPU_STEP_LIMIT_MS = 10 * MINUTE_MS;
/** With this variable, users tell vLLM how long a step may take. vLLM applies it only to workers in other processes. */
export const STEP_LIMIT_VARIABLE = 'VLLM_EXECUTE_MODEL_TIMEOUT_SECONDS';

/** Returns how long one step may take. */
export function stepLimitMs(variables: Readonly<Record<string, string>>, lacksGpus: boolean): number {
  const seconds = Number(variables[STEP_LIMIT_VARIABLE]);
  if (seconds > 0) return seconds * SECOND_MS;
  return lacksGpus ? CPU_STEP_LIMIT_MS : STEP_LIMIT_MS;
}

/** This many probes fit into the limit. With data parallelism, a single probe could miss the engine that hangs. */
const PROBES_PER_LIMIT = 6;

export interface EngineVerdict {
  readonly progress: EngineProgress;
  readonly isHung: boolean;
  readonly needsProbe: boolean;
}

/** @param hasOpenProbe true if a probe waits for its response. One that the HTTP server has refused is no work. */
export function judgeEngine(
  previous: EngineProgress,
  { figures, hasRequests, isAsleep }: EngineSample,
  hasOpenProbe: boolean,
  limitMs: number,
  nowMs: number,
): EngineVerdict {
  const restarts = figures !== previous.figures || isAsleep;
  const hasWork = (hasRequests || hasOpenProbe) && !isAsleep;
  const stalledSinceMs = hasWork ? ((restarts ? null : previous.stalledSinceMs) ?? nowMs) : null;
  const isHung = stalledSinceMs !== null && nowMs - stalledSinceMs >= limitMs;
  // A hung engine already has work. Further probes would only pile up.
  const needsProbe = !restarts && !isHung && nowMs - previous.quietSinceMs >= limitMs / PROBES_PER_LIMIT;
  const quietSinceMs = restarts || needsProbe ? nowMs : previous.quietSinceMs;
  return { progress: { figures, quietSinceMs, stalledSinceMs }, isHung, needsProbe };
}
