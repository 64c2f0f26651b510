/**
 * Extends the health check of a workload that turns out to be vLLM, so that it fails while the engine hangs.
 * core/engine/progress.ts has the rule. The watch also reads the engine's context length.
 *
 * It needs only `/metrics` and the OpenAI API, so it works with each image. It assumes that a request without `model`
 * goes to the served model, as it does in vLLM 0.32 and 0.36.
 */
import { contextTag } from '@synkti/core/engine/context';
import {
  judgeEngine,
  NO_PROGRESS,
  readEngineSample,
  STEP_LIMIT_VARIABLE,
  stepLimitMs,
} from '@synkti/core/engine/progress';
import type { ContainerWorkload, ProcessWorkload } from '@synkti/core/spec/spec';
import { DAY_MS, MIB, SECOND_MS } from '@synkti/core/units';
import { type HttpRequest, sendHttpRequest } from '../base/http-client.ts';

type Workload = ContainerWorkload | ProcessWorkload;
type Variables = Readonly<Record<string, string>>;

export interface VllmWatch {
  /** Returns why the engine counts as hung, or null if it does not. Call it after each passed health check. */
  check(signal: AbortSignal): Promise<string | null>;
  /** The context length in the form of core/engine/context.ts, once it is known. */
  readonly context: string | undefined;
}

const READ_TIMEOUT_MS = 5 * SECOND_MS;
const MAX_RESPONSE_BYTES = 4 * MIB;
/** A server has only one of these paths: the first if its model generates text, and the second for embeddings. */
const PROBES = [
  { path: '/v1/completions', body: JSON.stringify({ prompt: 'Hello', max_tokens: 1 }) },
  { path: '/pooling', body: JSON.stringify({ input: 'Hello' }) },
];

/** Returns the watch for one run of a program, or null if the workload is no LLM server. */
export function watchVllm(workload: Workload, variables: Variables, host: string): VllmWatch | null {
  const { name, port, inFlightPath } = workload;
  const args = workload.kind === 'container' ? workload.args : workload.command;
  const isLlmServer = inFlightPath === '/metrics' || args.includes('--enable-server-load-tracking');
  // In vLLM's development mode, a user can pause the engine, and no metric shows that.
  if (port === null || !isLlmServer || Number(variables.VLLM_SERVER_DEV_MODE) > 0) return null;
  const limitMs = stepLimitMs(variables, workload.kind === 'container' && workload.gpus === 0);
  const key = apiKey(args, variables);
  const headers = { 'user-agent': 'synkti-health', ...(key === undefined ? {} : { authorization: `Bearer ${key}` }) };
  const send = (request: Pick<HttpRequest, 'path' | 'method' | 'body'>, timeoutMs: number, signal: AbortSignal) =>
    sendHttpRequest({ host, port, headers, timeoutMs, maxBytes: MAX_RESPONSE_BYTES, agent: false, signal, ...request });
  let progress = NO_PROGRESS;
  let isHung = false;
  let isOtherServer = false;
  let openProbes = 0;
  let context: string | undefined;

  async function probe(signal: AbortSignal): Promise<void> {
    openProbes++;
    for (const request of PROBES) {
      // A probe stays open. If it left the queue as the next one joins, the metrics would show neither.
      const { status } = await send({ ...request, method: 'POST' }, DAY_MS, signal);
      if (status < 400) break;
    }
    openProbes--;
  }

  async function readContext(signal: AbortSignal): Promise<void> {
    const { status, body } = await send({ path: '/v1/models' }, READ_TIMEOUT_MS, signal);
    const tokens = /"max_model_len":\s*(\d+)/.exec(body)?.[1];
    if (tokens !== undefined) context = contextTag({ workload: name, tokens: Number(tokens) });
    // A refusal would only repeat, and fill the server's log.
    else if (status > 0 && status < 500) context = '';
  }

  async function update(signal: AbortSignal): Promise<void> {
    const { status, body } = await send({ path: '/metrics' }, READ_TIMEOUT_MS, signal);
    // Without the page, nothing is known about steps, so the last verdict stands.
    if (status === 0 || status >= 500) return;
    const sample = readEngineSample(body);
    isOtherServer = sample === null;
    if (sample === null) return;
    const verdict = judgeEngine(progress, sample, openProbes > 0, limitMs, performance.now());
    ({ progress, isHung } = verdict);
    // Each probe has a signal of its own, because Node.js warns about many listeners on one.
    if (verdict.needsProbe) void probe(AbortSignal.any([signal]));
    if (context === undefined) await readContext(signal);
  }

  return {
    async check(signal) {
      if (!isOtherServer) await update(signal);
      return isHung
        ? `vLLM hangs: it has requests, but made no step in ${limitMs / SECOND_MS} s (${STEP_LIMIT_VARIABLE})`
        : null;
    },
    get context() {
      return context || undefined;
    },
  };
}

/** As in vLLM, the flag takes precedence over the variable. A key that no header can hold is left out. */
function apiKey(args: readonly string[], variables: Variables): string | undefined {
  const flag = [...args.join(' ').matchAll(/--api[-_]key[= ](\S+)/g)].at(-1)?.[1];
  const key =
    flag?.replace(/\$\((\w+)\)/g, (whole, name: string) => variables[name] ?? whole) ?? variables.VLLM_API_KEY;
  return key !== undefined && /^[ -~]+$/.test(key) ? key : undefined;
}
