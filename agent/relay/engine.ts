/**
 * The relay's HTTP client for the inference engines, such as vLLM. A request goes through the model cluster's load
 * balancer, unless affinity has chosen its node. There, the relay can only try again, and expect to reach another engine.
 */
import { type ClientRequest, Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { lacksModel } from '@synkti/core/relay/context';
import { contextLengthIn, Lookup } from '@synkti/core/relay/lookups';
import { isObject, type JsonObject, jsonIn } from '@synkti/core/text/json';
import { MIB, MINUTE_MS } from '@synkti/core/units';

export type Headers = Readonly<Record<string, string | string[] | undefined>>;

/** A response whose whole body has been read into memory. */
export interface BufferedResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Buffer;
}

/** A request to an engine. The caller must listen for the `response` and `error` events of `outgoing`. */
export interface Sent {
  readonly outgoing: ClientRequest;
  /** The reset of a direct connection uses none of the tries that the load balancer gets. */
  readonly isDirect: boolean;
  /** Call it when the engine has produced text. */
  answered(): void;
  /** Call it if this was the last request, and the answer ends with an error, or its client gives up before any text. */
  failed(): void;
  /** Call it with an error response. If it returns true, the request must be sent again, and the error does not count. */
  asksAgain(status: number, error: string): boolean;
}

export type Sender = (method: string, path: string, headers: Headers, body: string | Buffer) => Sent;

/** These headers describe a single connection or the encoding of the body, so a proxy must not pass them on. */
const NOT_FORWARDED: ReadonlySet<string> = new Set([
  'host',
  'connection',
  'keep-alive',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
  'expect',
  'content-length',
  'accept-encoding',
]);

export const forwardableHeaders = (headers: Headers): Headers =>
  Object.fromEntries(Object.entries(headers).filter(([name]) => !NOT_FORWARDED.has(name)));

/**
 * When each copy of a lookup is sent unless an engine has replied by then, in multiples of its expected time. They come in
 * pairs, because the load balancer rarely picks the failed engine for both of two requests.
 */
const COPY_DELAYS = [0, 0, 1, 1, 2, 2, 4, 4];
/** The time after which a lookup is given up, also in multiples of its expected time. */
const LOOKUP_TIMEOUT = 12;
/** A reply still counts for this time after its lookup has been sent again. */
const LATE_REPLY_MS = 30_000;
/**
 * A lookup that fails on one engine, or a required one that it refuses, goes to this many others at once. One engine's
 * failure proves little, because it may be dying, lack an adapter, or have a shorter context than the others.
 */
const SECOND_OPINIONS = 7;
/** Engines that report no context length are asked again after this time, because an update may have replaced them. */
const NO_CONTEXT_LENGTH_TTL_MS = MINUTE_MS;
/** The cache must be bounded, because clients can send any model name. */
const MAX_CACHED_MODELS = 1_000;
const MAX_BUFFERED_BYTES = 64 * MIB;

export class Engines {
  readonly #url: URL;
  readonly #agent: HttpAgent;
  /** It closes idle connections as a load balancer does, because they count as load for a server without metrics. */
  readonly #nodeAgent = new HttpAgent({ keepAlive: true, timeout: MINUTE_MS });
  readonly #contextLengths = new Map<string, number>();
  /** The requests for the model list that are in flight, by model name. */
  readonly #pendingLookups = new Map<string, Promise<Lookup>>();
  /** Until this time, the relay assumes without asking that the engines report no context length. */
  #noContextLengthUntilMs = 0;

  /** @param url the address of the engines' load balancer */
  constructor(url: URL) {
    this.#url = url;
    const options = { keepAlive: true, maxFreeSockets: 256, timeout: 0 };
    this.#agent = url.protocol === 'https:' ? new HttpsAgent(options) : new HttpAgent(options);
  }

  /** Leaves the choice of the engine to the load balancer. */
  readonly byTurns: Sender = (...message) => ({
    outgoing: this.send(...message),
    isDirect: false,
    answered: () => {},
    failed: () => {},
    asksAgain: () => false,
  });

  /** @param node the address and port of an engine, in place of the load balancer */
  send(method: string, path: string, headers: Headers, body: string | Buffer, node?: string): ClientRequest {
    const createRequest = node === undefined && this.#url.protocol === 'https:' ? httpsRequest : httpRequest;
    const request = createRequest(new URL(path, node === undefined ? this.#url : `http://${node}`), {
      method,
      agent: node === undefined ? this.#agent : this.#nodeAgent,
      headers: { ...headers, 'accept-encoding': 'identity', 'content-length': Buffer.byteLength(body) },
    });
    request.setNoDelay(true);
    request.end(body);
    return request;
  }

  /** Returns a model's context length, or null if the engines do not report it or do not respond. */
  async contextLength(model: unknown, headers: Headers): Promise<number | null> {
    const name = modelName(model);
    const cached = this.#contextLengths.get(name);
    if (cached !== undefined) return cached;
    if (performance.now() < this.#noContextLengthUntilMs) return null;

    // Many answers can start at the same time, so they share one lookup.
    const pending = this.#pendingLookups.get(name) ?? this.lookUp(new Lookup('/v1/models', null, false, 0), headers);
    this.#pendingLookups.set(name, pending);
    const { reply } = await pending.finally(() => this.#pendingLookups.delete(name));
    if (!reply) return null;
    const length = contextLengthIn(reply, model);
    if (length === null) this.#noContextLengthUntilMs = performance.now() + NO_CONTEXT_LENGTH_TTL_MS;
    else if (this.#contextLengths.size < MAX_CACHED_MODELS) this.#contextLengths.set(name, length);
    return length;
  }

  close(): void {
    this.#agent.destroy();
    this.#nodeAgent.destroy();
  }

  /**
   * Sends staggered copies of a lookup, because the load balancer may still pick a failed engine. The first reply wins.
   * If no engine responds, `reply` stays undefined.
   */
  lookUp(lookup: Lookup, headers: Headers): Promise<Lookup> {
    const body = lookup.body === null ? '' : JSON.stringify(lookup.body);
    const jsonHeaders = { ...headers, 'content-type': 'application/json' };
    const open = new Set<ClientRequest>();
    const failures: Failure[] = [];
    // An answer sends many lookups of a repeated kind, and starting each as a pair would double that load.
    const delays = COPY_DELAYS.slice(lookup.isRepeated ? 1 : 0);
    let [unsent, isOver] = [delays.length, false];
    return new Promise((resolve) => {
      const end = (reply: JsonObject | null | undefined): void => {
        if (isOver) return;
        isOver = true;
        for (const timer of [...timers, timeout]) clearTimeout(timer);
        // Slow copies stay open. Otherwise, a busy load balancer or engine would get only requests that are given up, each
        // on a new connection.
        setTimeout(() => {
          for (const request of open) request.destroy();
        }, LATE_REPLY_MS).unref();
        if (lookup.reply === undefined) lookup.reply = reply;
        resolve(lookup);
      };
      const sendCopy = async (): Promise<void> => {
        if (lookup.reply !== undefined) return end(lookup.reply);
        const sentMs = performance.now();
        const request = this.send(lookup.body === null ? 'GET' : 'POST', lookup.path, jsonHeaders, body);
        open.add(request);
        lookup.copies = open.size;
        const reply = await awaitResponse(request).then(replyIn, (): Failure => 'unavailable');
        open.delete(request);
        if (lookup.reply !== undefined) return end(lookup.reply);
        lookup.durationMs = performance.now() - sentMs;
        if (typeof reply === 'object') lookup.reply = reply;
        if (typeof reply === 'object' || isOver) return end(lookup.reply);
        if (reply === 'refused' && !lookup.isRequired) return end(null);
        if (reply !== 'unavailable' && failures.every((failure) => failure === 'unavailable')) {
          unsent = 0;
          for (const timer of timers) clearTimeout(timer);
          for (let copy = 0; copy < SECOND_OPINIONS; copy++) void sendCopy();
        }
        failures.push(reply);
        if (unsent === 0 && open.size === 0) giveUp();
      };
      // An engine that is dying responds with errors, so they count only if nothing else happened.
      const giveUp = (): void => {
        const hasOnlyErrors = open.size === 0 && failures.every((failure) => failure === 'error');
        // An engine has had the model and the context, or has replied to this kind of lookup, so more tries can find it.
        const isRefused = failures.includes('refused') || hasOnlyErrors;
        if (failures.includes('unfit') || (isRefused && lookup.isRepeated))
          end(lookup.roundsLeft-- > 0 ? undefined : null);
        else end(isRefused ? null : undefined);
      };
      const timers = delays.map((delay) =>
        setTimeout(() => {
          unsent--;
          void sendCopy();
        }, delay * lookup.expectedMs),
      );
      const timeout = setTimeout(giveUp, LOOKUP_TIMEOUT * lookup.expectedMs);
    });
  }
}

/** These statuses say nothing about the request: the load balancer found no engine, or the engine is busy. */
const TEMPORARY_STATUSES: ReadonlySet<number> = new Set([408, 429, 502, 503, 504]);

/** `unfit`: the engine lacks the adapter, or its context is too short. */
type Failure = 'unavailable' | 'error' | 'unfit' | 'refused';

function replyIn({ status, body }: BufferedResponse): JsonObject | Failure {
  if (TEMPORARY_STATUSES.has(status)) return 'unavailable';
  if (status >= 500) return 'error';
  const text = body.toString('utf8');
  if (lacksModel(status, text) || (status === 400 && /max_model_len|context length|model length/.test(text)))
    return 'unfit';
  const value = status === 200 ? jsonIn(text) : null;
  return isObject(value) ? value : 'refused';
}

/** The model comes from the client's JSON, so it can be missing or have any type. */
const modelName = (model: unknown): string => (typeof model === 'string' ? model : '');

const awaitResponse = (request: ClientRequest): Promise<BufferedResponse> =>
  new Promise((resolve, reject) => {
    request.on('error', reject);
    request.once('response', (incoming) => bufferResponse(incoming).then(resolve, reject));
  });

/** Reads a response to its end. The promise rejects if the connection closes early, or if the body is too long. */
export async function bufferResponse(incoming: IncomingMessage): Promise<BufferedResponse> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of incoming) {
    size += chunk.length;
    if (size > MAX_BUFFERED_BYTES) throw new Error(`the response is longer than ${MAX_BUFFERED_BYTES} bytes`);
    chunks.push(chunk);
  }
  const headers = forwardableHeaders(incoming.headers);
  return { status: incoming.statusCode ?? 502, headers, body: Buffer.concat(chunks) };
}
