/**
 * Proxies the requests that are no streamed answers and that another engine could not continue midway, such as embeddings
 * or the model list. The relay buffers the whole response before the client gets any of it, so it can send the request
 * again if an engine fails (core/relay/forwarding.ts). An event stream is the exception: it is passed on from its first
 * event, and ends with an error event if it breaks.
 */
import { once } from 'node:events';
import type { IncomingMessage, ServerResponse } from 'node:http';
import {
  type Attempt,
  Attempts,
  addAttempt,
  type ExtraRequests,
  failAttempt,
  isHopeless,
  noteFirstText,
  takeCopy,
} from '@synkti/core/relay/attempts';
import { eventOf } from '@synkti/core/relay/chunks';
import { MAX_CONTEXT_REFUSALS, refusedContext } from '@synkti/core/relay/context';
import {
  canCopy,
  hasEnd,
  isPartial,
  type LongestResponse,
  MAX_FORWARD_CRASHES,
  nextForwardMs,
} from '@synkti/core/relay/forwarding';
import { interruption } from '@synkti/core/relay/request';
import { type MonoMs, monoMs } from '@synkti/core/time';
import {
  type BufferedResponse,
  bufferResponse,
  forwardableHeaders,
  type Headers,
  type Sender,
  type Sent,
} from './engine.ts';

export const now = (): MonoMs => monoMs(performance.now());

/** What all forwarded requests of a relay share. */
export interface Forwarding {
  readonly extra: ExtraRequests;
  readonly longest: LongestResponse;
}

interface ForwardedRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Headers;
  readonly body: Buffer;
  readonly sender: Sender;
}

type OpenRequest = Attempt & Sent;

const LOOK_INTERVAL_MS = 100;
/** These statuses come from the load balancer or from an engine that is stopping, so another engine may succeed. */
const RETRYABLE_STATUSES: ReadonlySet<number> = new Set([500, 502, 503, 504]);

export async function forward(shared: Forwarding, request: ForwardedRequest, client: ServerResponse): Promise<void> {
  const response = await new Forwarded(shared, request, client).response;
  if (response !== null) sendBuffered(client, response);
}

/**
 * Forwards a request for a path that vLLM does not protect with its API key. To authenticate the client anyway, the
 * relay first sends the client's headers to a path that is protected. If the engine rejects them, the client gets that
 * response.
 */
export async function forwardIfAuthorized(
  shared: Forwarding,
  request: ForwardedRequest,
  client: ServerResponse,
): Promise<void> {
  const probe = { ...request, method: 'GET', path: '/v1/models', body: Buffer.alloc(0) };
  const response = await new Forwarded(shared, probe, client).response;
  if (response?.status === 200) await forward(shared, request, client);
  else if (response !== null) sendBuffered(client, response);
}

class Forwarded {
  /** The response for the client, or null if the client has disconnected or is receiving a stream. */
  readonly response: Promise<BufferedResponse | null>;
  readonly #shared: Forwarding;
  readonly #request: ForwardedRequest;
  readonly #pathname: string;
  readonly #client: ServerResponse;
  readonly #attempts = new Attempts<OpenRequest>(now(), false, MAX_FORWARD_CRASHES);
  readonly #timer = setInterval(() => this.#look(), LOOK_INTERVAL_MS);
  #resolve: ((response: BufferedResponse | null) => void) | null = null;
  #lastFailure: BufferedResponse | null = null;
  #contextRefusals = 0;
  #canCopy: boolean | null = null;

  constructor(shared: Forwarding, request: ForwardedRequest, client: ServerResponse) {
    this.#shared = shared;
    this.#request = request;
    this.#pathname = request.path.replace(/\?.*/s, '');
    this.#client = client;
    this.response = new Promise((resolve) => {
      this.#resolve = resolve;
    });
    client.once('close', () => {
      this.#attempts.open.at(-1)?.failed();
      this.#end(null);
    });
    this.#look();
  }

  #look(): void {
    const { extra, longest } = this.#shared;
    const { path, body } = this.#request;
    const attempts = this.#attempts;
    const nowMs = now();
    if (this.#resolve === null) return;
    if (this.#client.destroyed) this.#end(null);
    else if (isHopeless(attempts, true, nowMs)) this.#end(this.#lastFailure ?? noEngineResponse(path));
    else if (nowMs >= nextForwardMs(attempts, longest.get(nowMs))) {
      const isFirst = attempts.open.length === 0;
      if (!isFirst) this.#canCopy ??= canCopy(path, body.toString('utf8'));
      if (isFirst || (this.#canCopy && takeCopy(extra, nowMs))) void this.#send(!isFirst);
    }
  }

  async #send(isCopy: boolean): Promise<void> {
    const { method, path, headers, body, sender } = this.#request;
    const attempt: OpenRequest = { stage: 'sent', latestMs: now(), ...sender(method, path, headers, body) };
    const { outgoing } = attempt;
    addAttempt(this.#attempts, attempt);
    // If the connection is reset after the response has begun, the request emits an error too.
    outgoing.on('error', () => {});
    let hasBegun = false;
    try {
      const [incoming] = (await once(outgoing, 'response')) as [IncomingMessage];
      hasBegun = true;
      if (incoming.headers['content-type']?.startsWith('text/event-stream')) await this.#passEvents(attempt, incoming);
      else if (this.#takeResponse(attempt, await bufferResponse(incoming)) && isCopy) {
        noteFirstText(this.#shared.extra, now() - attempt.latestMs);
      }
    } catch (error) {
      // The other end may close an idle pooled connection at any time. Only the reset of a new one suggests a crash.
      const isReset =
        (error as NodeJS.ErrnoException).code === 'ECONNRESET' && !outgoing.reusedSocket && !attempt.isDirect;
      const hasWorked = now() - attempt.latestMs > LOOK_INTERVAL_MS;
      this.#lastFailure = null;
      failAttempt(this.#attempts, attempt, hasBegun || isReset || (outgoing.reusedSocket && hasWorked), now());
    }
    this.#look();
  }

  /** Returns true if the client gets this response. */
  #takeResponse(attempt: OpenRequest, response: BufferedResponse): boolean {
    const { status, body } = response;
    const { open } = this.#attempts;
    const text = (): string => body.toString('utf8');
    if (status === 200 && isPartial(this.#pathname, text)) throw new Error('the engine aborted the answer');
    if (!open.includes(attempt)) return false;
    const error = status >= 400 ? text() : '';
    // Engines can differ in their context length and their adapters, so another one may accept the request.
    const mayFit = refusedContext(status, error) !== null && ++this.#contextRefusals < MAX_CONTEXT_REFUSALS;
    if (attempt.asksAgain(status, error) || mayFit) {
      open.splice(open.indexOf(attempt), 1);
      return false;
    }
    // An engine that refuses a copy says nothing about the request that another engine is working on.
    if (RETRYABLE_STATUSES.has(status) || (status >= 400 && open[0] !== attempt)) {
      this.#lastFailure = response;
      // A 503 means that no engine took the request. As a crash, it would let a short outage use up all attempts.
      failAttempt(this.#attempts, attempt, status !== 503, now());
      return false;
    }
    if (status === 200) attempt.answered();
    this.#shared.longest.add(now() - attempt.latestMs, now());
    open.splice(open.indexOf(attempt), 1);
    this.#end(response);
    return true;
  }

  /** Passes on whole events, so that an error event can follow them. Throws if the stream fails before the first. */
  async #passEvents(attempt: OpenRequest, incoming: IncomingMessage): Promise<void> {
    const client = this.#client;
    const { open } = this.#attempts;
    let [unsent, sent, isBroken] = ['', '', false];
    const begin = (): void => {
      if (!open.includes(attempt)) throw new Error('another engine has responded');
      open.splice(open.indexOf(attempt), 1);
      attempt.answered();
      this.#end(null);
      client.once('close', () => attempt.outgoing.destroy());
      client.writeHead(incoming.statusCode ?? 502, {
        'cache-control': 'no-cache',
        ...forwardableHeaders(incoming.headers),
      });
    };
    try {
      for await (const text of incoming.setEncoding('utf8')) {
        unsent += text;
        const length = /^.*(?:\n\n|\r\n\r\n)/s.exec(unsent)?.[0].length ?? 0;
        if (length === 0) continue;
        if (sent === '') begin();
        [sent, unsent] = [unsent.slice(0, length), unsent.slice(length)];
        client.write(sent);
      }
    } catch {
      isBroken = true;
    }
    isBroken ||= !hasEnd(this.#pathname, sent + unsent);
    if (sent === '' && isBroken) throw new Error('the stream ended early');
    if (sent === '') begin();
    if (isBroken && !client.destroyed) attempt.failed();
    const message = 'The engine of this response stopped. Send the request again.';
    client.end(isBroken ? eventOf(interruption(this.#pathname, message)) : unsent);
  }

  #end(response: BufferedResponse | null): void {
    clearInterval(this.#timer);
    for (const { outgoing } of this.#attempts.open.splice(0)) outgoing.destroy();
    this.#resolve?.(response);
    this.#resolve = null;
  }
}

const noEngineResponse = (path: string): BufferedResponse => ({
  status: 502,
  headers: { 'content-type': 'application/json' },
  body: Buffer.from(JSON.stringify(interruption(path, 'No engine answers the request. Send it again later.'))),
});

export function sendJson(client: ServerResponse, status: number, value: unknown, headers: Headers = {}): void {
  const body = Buffer.from(JSON.stringify(value));
  sendBuffered(client, { status, headers: { ...headers, 'content-type': 'application/json' }, body });
}

export function sendBuffered(client: ServerResponse, { status, headers, body }: BufferedResponse): void {
  client.writeHead(status, { ...headers, 'content-length': body.length }).end(body);
}
