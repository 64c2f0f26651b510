import { Agent, type AgentOptions, type ClientRequest, request } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { createHistogram, type RecordableHistogram } from 'node:perf_hooks';
import { httpsAgent } from '@synkti/aws/proxy';
import { type CutResponse, type FailedRequest, MAX_FAILURES, type Traffic } from '@synkti/client/checks';
import type { Load } from '@synkti/user-files';

export interface RunningTraffic {
  counts(): { readonly sent: number; readonly failed: number };
  /** p99 latency of the responses since the last call, in ms. Null: no responses. */
  recentP99Ms(): number | null;
  /**
   * Stops sending and returns the result. Idempotent.
   * @param wait false: do not wait for the responses of requests in progress
   */
  stop(wait?: boolean): Promise<Traffic>;
}

interface TrafficOptions {
  readonly url: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** Requests per second, or their maximum if they follow a load. */
  readonly rate: number;
  /** Requests per second in each second. Null: always the same. */
  readonly load?: Load | null;
  /** Timeout of each request. */
  readonly timeoutMs: number;
  readonly slowMs: number;
  /** True if requests keep their rate while others hang, as those of independent users do. */
  readonly keepsRate?: boolean;
}

const TICK_MS = 10;
const MIN_CONNECTIONS = 10;
const MAX_CONNECTIONS = 300;
/** Requests per second on one connection, one after the other. */
const RATE_PER_CONNECTION = 25;

/** Each connection waits for its response, so a slow service gets fewer requests. Null: it got at least half of them. */
export function lowRate(sent: number, ranMs: number, rate: number): number | null {
  const perSecond = (1_000 * sent) / ranMs;
  return perSecond < rate / 2 ? Math.round(10 * perSecond) / 10 : null;
}

const msAt = (latencies: RecordableHistogram, percentile: number): number =>
  latencies.count === 0 ? 0 : Math.round(latencies.percentile(percentile) / 100) / 10;

const agentFor = (url: string, options: AgentOptions): Agent =>
  url.startsWith('https:') ? httpsAgent(options) : new Agent(options);

/** Sends steady traffic. */
export function startTraffic(options: TrafficOptions): RunningTraffic {
  const { rate, load = null } = options;
  const record = new Requests(options);
  // While a cluster grows, slow responses must not reduce the load.
  const usual = load === null ? Math.ceil(rate / RATE_PER_CONNECTION) : rate;
  const unlimited = Math.min(MAX_CONNECTIONS, Math.ceil((rate * options.timeoutMs) / 1_000));
  const connections = Math.max(MIN_CONNECTIONS, usual, options.keepsRate === true ? unlimited : 0);
  // All connections take turns, so that the load balancer closes none because it is idle.
  const agent = agentFor(options.url, { keepAlive: true, maxSockets: connections, scheduling: 'fifo' });
  const beganAt = performance.now();
  let tickedAt = beganAt;
  let due = 0;
  const timer = setInterval(() => {
    const now = performance.now();
    const second = Math.floor((now - beganAt) / 1_000);
    due += ((now - tickedAt) / 1_000) * (load === null ? rate : (load[Math.min(load.length - 1, second)] ?? 0));
    tickedAt = now;
    for (; due >= 1; due--) if (record.open < connections) record.send(agent);
  }, TICK_MS);
  const stop = async (wait: boolean): Promise<Traffic> => {
    clearInterval(timer);
    const ranMs = performance.now() - beganAt;
    while (wait && record.open > 0) await new Promise((resolve) => setTimeout(resolve, TICK_MS));
    const traffic = record.end();
    agent.destroy();
    const perSecond = load === null ? lowRate(traffic.sent, ranMs, rate) : null;
    return perSecond === null ? traffic : { ...traffic, perSecond };
  };
  let stopping: Promise<Traffic> | null = null;
  return {
    counts: () => record.counts(),
    recentP99Ms: () => record.recentP99Ms(),
    stop: (wait = true) => {
      stopping ??= stop(wait);
      return stopping;
    },
  };
}

/**
 * Sends requests and counts their results. A request fails if it gets a status of 500 or more, an error, or no complete
 * response in time. All requests are equal, so a status from 400 to 499 is a failure, too, unless the first response had it.
 */
class Requests {
  readonly #options: TrafficOptions;
  readonly #latencies = createHistogram();
  readonly #recent = createHistogram();
  readonly #failures: (FailedRequest | CutResponse)[] = [];
  readonly #open = new Set<ClientRequest>();
  readonly #counts = { sent: 0, failed: 0, interrupted: 0, slow: 0 };
  #firstStatus: number | null = null;
  #rejected = 0;

  constructor(options: TrafficOptions) {
    this.#options = options;
  }

  /** Number of requests in progress. */
  get open(): number {
    return this.#open.size;
  }

  send(agent: Agent): void {
    const { url, headers = {}, timeoutMs } = this.#options;
    const [startedMs, startedAt] = [Date.now(), performance.now()];
    const outgoing = (url.startsWith('https:') ? httpsRequest : request)(url, { agent, headers });
    let hasHeaders = false;
    /** @param reason null: the request succeeded */
    const finish = (reason: string | null): void => {
      if (!this.#open.delete(outgoing)) return;
      clearTimeout(timer);
      this.#counts.sent++;
      if (reason === null) {
        this.#succeed(performance.now() - startedAt);
        return;
      }
      this.#counts.failed++;
      if (hasHeaders) this.#counts.interrupted++;
      const cut = hasHeaders && reason !== 'timeout' && { isCut: true as const };
      if (this.#failures.length < MAX_FAILURES) this.#failures.push({ startedMs, endedMs: Date.now(), reason, ...cut });
      outgoing.destroy();
    };
    // After a pause of this process, read the responses that have arrived first.
    const timer = setTimeout(() => setImmediate(() => finish('timeout')), timeoutMs).unref();
    this.#open.add(outgoing);
    outgoing.on('error', ({ code, message }: NodeJS.ErrnoException) =>
      finish(message === 'socket hang up' ? 'connection closed without a response' : (code ?? message)),
    );
    outgoing.on('response', (response) => {
      const { statusCode: status = 0 } = response;
      hasHeaders = true;
      response.on('error', ({ code, message }: NodeJS.ErrnoException) => finish(code ?? message));
      response.on('end', () => {
        hasHeaders = false;
        this.#firstStatus ??= status;
        const isUsual = status === this.#firstStatus;
        if (status >= 400 && status < 500 && isUsual) this.#rejected++;
        finish(status >= 500 || (status >= 400 && !isUsual) ? String(status) : null);
      });
      response.resume();
    });
    outgoing.end();
  }

  counts() {
    const { sent, failed } = this.#counts;
    return { sent, failed };
  }

  recentP99Ms(): number | null {
    if (this.#recent.count === 0) return null;
    const p99Ms = msAt(this.#recent, 99);
    this.#recent.reset();
    return p99Ms;
  }

  /** Stops counting, and returns the result without the requests in progress. */
  end(): Traffic {
    const left = [...this.#open];
    this.#open.clear();
    for (const outgoing of left) outgoing.destroy();
    return {
      ...this.#counts,
      slowMs: this.#options.slowMs,
      p50Ms: msAt(this.#latencies, 50),
      p99Ms: msAt(this.#latencies, 99),
      maxMs: msAt(this.#latencies, 100),
      failures: this.#failures,
      ...(this.#rejected === 0 ? {} : { rejected: { status: this.#firstStatus ?? 0, count: this.#rejected } }),
    };
  }

  #succeed(latencyMs: number): void {
    const microseconds = Math.max(1, Math.round(latencyMs * 1_000));
    this.#latencies.record(microseconds);
    this.#recent.record(microseconds);
    if (latencyMs > this.#options.slowMs) this.#counts.slow++;
  }
}
