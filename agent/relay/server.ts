/**
 * The answer relay is an HTTP proxy between clients and the inference engines of a model cluster. If an engine fails in
 * the middle of an LLM answer, the relay keeps the client's connection open, and has another engine continue the answer
 * (relayed-answer.ts). Other requests are simply forwarded, with retries (forward.ts). With affinity, the turns of a
 * conversation go to the node that has their cache (affinity.ts).
 *
 *     GET /health      200 while the relay runs, even if no engine does
 *     GET /in-flight   {"inFlight": n}, which a drain waits for, and the figures of the last 15 minutes
 *     GET /metrics     Prometheus metrics, unless the request came through a load balancer
 *     /v1/...          the engines' APIs, without the endpoints that only the relay needs
 *     /tokenize, ...   other endpoints of the engines, for clients that have the engines' API key
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import { noExtraRequests } from '@synkti/core/relay/attempts';
import { isScaleOutPath, LongestResponse } from '@synkti/core/relay/forwarding';
import { ParserTime } from '@synkti/core/relay/parser-time';
import { type AnswerApi, type AnswerRequest, PATHS, parseRequest } from '@synkti/core/relay/request';
import { MIB } from '@synkti/core/units';
import type { Log } from '../base/log.ts';
import { METRICS_CONTENT_TYPE } from '../base/metrics.ts';
import { Affinity, type AffinityOptions } from './affinity.ts';
import { RelayCounters } from './counters.ts';
import { Engines, forwardableHeaders, type Headers } from './engine.ts';
import { type Forwarding, forward, forwardIfAuthorized, now, sendJson } from './forward.ts';
import { type RelayContext, RelayedAnswer } from './relayed-answer.ts';

interface RelayOptions {
  /** The address of the model cluster's load balancer. */
  readonly enginesUrl: URL;
  /** How long a stream may be silent before the relay asks another engine to continue it. */
  readonly silenceMs: number;
  /** The text with which the model ends its reasoning, such as `</think>`. */
  readonly reasoningEnd: string;
  readonly affinity?: AffinityOptions | undefined;
  readonly log: Log;
}

const TICK_INTERVAL_MS = 50;
/**
 * This outlasts the one-hour idle timeout of the relay's own load balancer. If the relay closed an idle connection
 * first, a request that the load balancer was just sending on it would fail.
 */
const KEEP_ALIVE_MS = 3_700_000;
/** The limit is generous, because a request can contain images. */
const MAX_BODY_BYTES = 64 * MIB;
/** The assumed time until an engine begins its response, before any has been measured. */
const INITIAL_RESPONSE_ESTIMATE_MS = 100;

/**
 * The paths outside `/v1/` that clients may use, because they only compute a result. Other paths, such as `/sleep` and
 * `/metrics`, would let a client control or inspect an engine.
 */
const ALLOWED_EXTRA_PATHS: ReadonlySet<string> = new Set([
  '/tokenize',
  '/detokenize',
  '/rerank',
  '/reranking',
  '/v2/rerank',
  '/score',
  '/classify',
  '/pooling',
]);

export class Relay {
  readonly server: Server;
  readonly #context: RelayContext;
  readonly #forwarding: Forwarding;
  readonly #affinity: Affinity | undefined;
  readonly #openAnswers = new Set<RelayedAnswer>();
  readonly #tickTimer: NodeJS.Timeout;
  /** Counts open requests of every kind, not only answers. */
  #inFlight = 0;
  #isStopping = false;

  constructor({ enginesUrl, silenceMs, reasoningEnd, affinity, log }: RelayOptions) {
    const openAnswers = this.#openAnswers;
    const [engines, counters] = [new Engines(enginesUrl), new RelayCounters()];
    this.#affinity = affinity && new Affinity(affinity, engines, counters, log);
    this.#context = {
      engines,
      senderFor: (request) => this.#affinity?.senderFor(request) ?? engines.byTurns,
      counters,
      log,
      limits: {
        silenceMs,
        reasoningEnd,
        usualResponseMs: INITIAL_RESPONSE_ESTIMATE_MS,
        extra: noExtraRequests(now()),
        parserTime: new ParserTime(),
        get answers() {
          return openAnswers.size;
        },
      },
    };
    this.#forwarding = { extra: this.#context.limits.extra, longest: new LongestResponse() };
    this.server = createServer({ keepAliveTimeout: KEEP_ALIVE_MS, noDelay: true }, (request, client) => {
      this.#inFlight++;
      client.once('close', () => {
        this.#inFlight--;
        if (this.#isStopping) this.server.closeIdleConnections();
      });
      this.#route(request, client).catch(() => client.destroy());
    });
    // After this process has stalled, Node.js runs timers before it reads its sockets, so every engine would seem
    // silent. `setImmediate` delays the tick until the waiting data has been read.
    this.#tickTimer = setInterval(() => setImmediate(() => this.#tick()), TICK_INTERVAL_MS);
  }

  metrics(): string {
    return this.#context.counters.renderMetrics(this.#openAnswers.size, this.#affinity?.usableNodes);
  }

  /** Stops accepting connections, and resolves when all requests in flight have ended. */
  async stop(): Promise<void> {
    this.#isStopping = true;
    await new Promise<void>((resolve) => {
      this.server.close(() => resolve());
      this.server.closeIdleConnections();
    });
    clearInterval(this.#tickTimer);
    this.#affinity?.close();
    this.#context.engines.close();
  }

  #tick(): void {
    const nowMs = now();
    this.#affinity?.tick();
    this.#context.limits.parserTime.engines = Math.max(1, this.#affinity?.usableNodes ?? 1);
    for (const answer of this.#openAnswers) {
      try {
        answer.tick(nowMs);
      } catch (error) {
        answer.abort(error);
      }
    }
  }

  async #route(request: IncomingMessage, client: ServerResponse): Promise<void> {
    if (this.#isStopping) client.setHeader('connection', 'close');
    const { pathname, search } = new URL(request.url ?? '/', 'http://relay');
    const isViaLoadBalancer = request.headers['x-forwarded-for'] !== undefined;
    if (pathname === '/health') {
      sendJson(client, 200, { ok: true });
    } else if (pathname === '/in-flight') {
      const answers = this.#context.counters.recentSummary(now(), this.#affinity?.detour ?? null);
      // The count must not include this request itself.
      sendJson(client, 200, { inFlight: this.#inFlight - 1, ...(answers === null ? {} : { answers }) });
    } else if (pathname === '/metrics' && !isViaLoadBalancer) {
      client.writeHead(200, { 'content-type': METRICS_CONTENT_TYPE }).end(this.metrics());
    } else if ((pathname.startsWith('/v1/') && !isScaleOutPath(pathname)) || ALLOWED_EXTRA_PATHS.has(pathname)) {
      await this.#proxy(request, client, pathname, search);
    } else {
      sendError(client, 404, 'Unknown path. Use the OpenAI API, for example /v1/chat/completions.');
    }
  }

  /**
   * Relays a request for an answer if the client wants a stream or the answer can be continued. It forwards all others.
   */
  async #proxy(request: IncomingMessage, client: ServerResponse, pathname: string, search: string): Promise<void> {
    const body = await readBody(request);
    if (body === null) {
      return sendError(client, 413, `The body of the request is longer than ${MAX_BODY_BYTES} bytes. Shorten it.`);
    }
    const { method = 'GET' } = request;
    const headers = forwardableHeaders(request.headers);
    const api = (Object.keys(PATHS) as AnswerApi[]).find((candidate) => PATHS[candidate] === pathname);
    let sender = this.#context.engines.byTurns;
    if (api !== undefined && method === 'POST') {
      const parsed = parseRequest(api, body.toString('utf8'));
      // The engine rejects an invalid request for another API in the format of that API.
      if (!parsed.ok && (api === 'chat' || api === 'completion')) return sendError(client, 400, parsed.error);
      // A response in the background lives on its engine, and the client needs its ID at once.
      const isRelayed = parsed.ok && parsed.value.body.background !== true;
      if (isRelayed && (parsed.value.streams || (await this.#canContinue(parsed.value, headers)))) {
        return this.#startAnswer(parsed.value, search, client, headers);
      }
      if (parsed.ok) sender = this.#context.senderFor(parsed.value);
    }
    const send = ALLOWED_EXTRA_PATHS.has(pathname) ? forwardIfAuthorized : forward;
    await send(this.#forwarding, { method, path: pathname + search, headers, body, sender }, client);
  }

  #startAnswer(request: AnswerRequest, search: string, client: ServerResponse, headers: Headers): void {
    // The client may have disconnected while the relay was reading the body or asking for the context length.
    if (client.destroyed) return;
    const onEnd = (ended: RelayedAnswer): void => void this.#openAnswers.delete(ended);
    const answer = new RelayedAnswer(request, search, client, headers, this.#context, onEnd);
    // An answer that already ended in its constructor would never be removed from the set.
    if (!client.writableEnded) this.#openAnswers.add(answer);
  }

  /**
   * Decides whether it is worth streaming from the engine although the client wants a single response. That only helps
   * if the engines return token IDs. vLLM does, and it is recognized by the context length in its model list.
   */
  async #canContinue({ obstacle, body }: AnswerRequest, headers: Headers): Promise<boolean> {
    return obstacle === null && (await this.#context.engines.contextLength(body.model, headers)) !== null;
  }
}

/** Rejects a request with an error in the format of the OpenAI API. */
function sendError(client: ServerResponse, status: number, message: string): void {
  sendJson(client, status, { error: { message, type: 'invalid_request_error' } });
}

/** Returns null if the body is too long. It still reads to the end, so that the client can receive the error. */
async function readBody(request: IncomingMessage): Promise<Buffer | null> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of request) {
    size += chunk.length;
    if (size <= MAX_BODY_BYTES) chunks.push(chunk);
  }
  return size > MAX_BODY_BYTES ? null : Buffer.concat(chunks);
}
