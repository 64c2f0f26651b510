/**
 * The I/O for one LLM answer. An `AnswerSession` (core/relay/session.ts) decides when to send a request to the engines,
 * and what the client receives. This class carries out those decisions over HTTP, and tells the session what the
 * engines do.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { createParser } from 'eventsource-parser';
import { eventOf } from '../../core/relay/answer.js';
import type { AnswerRequest } from '../../core/relay/request.js';
import {
  type AnswerResult,
  AnswerSession,
  type ContinuationCause,
  type ContinuationFacts,
  type EngineStream,
  type SessionError,
  type SessionHost,
  type SharedLimits,
} from '../../core/relay/session.js';
import { messageOf } from '../../core/text/error-message.js';
import type { JsonObject } from '../../core/text/json.js';
import { type MonoMs, monoMs } from '../../core/time.js';
import type { Log } from '../base/log.js';
import type { RelayCounters } from './counters.js';
import { type BufferedResponse, bufferResponse, type Engines, forwardableHeaders, type Headers } from './engine.js';
import { sendBuffered, sendJson } from './forward.js';

/** What all answers of a relay share. */
export interface RelayContext {
  readonly engines: Engines;
  readonly counters: RelayCounters;
  readonly log: Log;
  /** Every answer updates `usualResponseMs`, the moving average of how long an engine takes to begin its stream. */
  readonly limits: SharedLimits & { usualResponseMs: number };
}

const STREAM_HEADERS = { 'content-type': 'text/event-stream; charset=utf-8', 'cache-control': 'no-cache' };
/** Each new measurement moves the average response time by a tenth of the difference. */
const SMOOTHING_DIVISOR = 10;
/** Detokenized text ends with this character if the tokens stop in the middle of a multi-byte character. */
const REPLACEMENT_CHARACTER = '\uFFFD';

export const now = (): MonoMs => monoMs(performance.now());

export class RelayedAnswer implements SessionHost {
  readonly limits: RelayContext['limits'];
  readonly #session: AnswerSession;
  readonly #request: AnswerRequest;
  readonly #model: unknown;
  readonly #client: ServerResponse;
  /** The client's request headers, which every request to the engines repeats because they contain the API key. */
  readonly #clientHeaders: Headers;
  readonly #context: RelayContext;
  readonly #onEnd: (answer: RelayedAnswer) => void;
  /** The last response that was not a stream. The client gets it if no engine accepts the request. */
  #lastRejection: BufferedResponse | null = null;
  /** The response headers, such as `x-request-id`, of the engine that most recently sent something. */
  #engineHeaders: Headers = {};

  /** Sends the first request at once. */
  constructor(
    request: AnswerRequest,
    client: ServerResponse,
    clientHeaders: Headers,
    context: RelayContext,
    onEnd: (answer: RelayedAnswer) => void,
  ) {
    this.limits = context.limits;
    this.#request = request;
    this.#model = request.body.model;
    this.#client = client;
    this.#clientHeaders = clientHeaders;
    this.#context = context;
    this.#onEnd = onEnd;
    this.#session = new AnswerSession(request, this, now());
    client.once('close', () => this.#session.cancel());
    this.tick(now());
    // Without a token limit, a continuation needs the context length. Fetching it now saves time after a failure.
    if (request.obstacle === null && request.maxTokens === null) {
      void context.engines.contextLength(this.#model, clientHeaders);
    }
  }

  /** Lets the session act on its deadlines. The server calls this periodically. */
  tick(nowMs: MonoMs): void {
    this.#session.look(nowMs);
  }

  /** Drops this answer after its processing has thrown an error, so that the other answers can go on. */
  abort(error: unknown): void {
    this.#context.log.write('error', 'answer-aborted', { reason: messageOf(error) });
    this.#onEnd(this);
    this.#client.destroy();
  }

  // The remaining public methods implement `SessionHost`, and only the session calls them.

  findFacts(needsContextLength: boolean, unsureIds: readonly number[]): ContinuationFacts | null {
    const contextLength = needsContextLength ? this.#context.engines.cachedContextLength(this.#model) : null;
    if (contextLength !== undefined && unsureIds.length === 0) return { contextLength, incompleteIds: 0 };
    void this.#fetchFacts(needsContextLength, unsureIds).then((facts) => this.#session.continueWith(facts, now()));
    return null;
  }

  send(stream: EngineStream, path: string, body: JsonObject): void {
    const headers = { ...this.#clientHeaders, 'content-type': 'application/json' };
    // An unchanged body is sent as the client wrote it, because parsing it may have rounded large integers.
    const text = body === this.#request.body ? this.#request.text : JSON.stringify(body);
    const request = this.#context.engines.send('POST', path, headers, text);
    const sentMs = stream.latestMs;
    stream.close = () => void request.destroy();
    request.on('error', (error: NodeJS.ErrnoException) => {
      // The other end may close an idle pooled connection at any time. Only the reset of a new one suggests a crash.
      const crashed = error.code === 'ECONNRESET' && !request.reusedSocket;
      this.#reportFailure(stream, error.message, crashed);
    });
    request.once('response', (incoming) => {
      // An engine that cannot stream responds with JSON. The client gets that unchanged, as it would get an error.
      const isStream = incoming.statusCode === 200 && !incoming.headers['content-type']?.includes('/json');
      if (isStream) {
        this.limits.usualResponseMs += (now() - sentMs - this.limits.usualResponseMs) / SMOOTHING_DIVISOR;
        this.#readStream(stream, incoming);
      } else this.#readRejection(stream, incoming);
    });
  }

  write(events: string): void {
    if (!this.#client.headersSent) this.#client.writeHead(200, { ...STREAM_HEADERS, ...this.#engineHeaders });
    // There is no backpressure, so a slow client cannot stall an engine. At most one answer's text is buffered for it.
    this.#client.write(events);
  }

  silent(durationMs: number): void {
    this.#context.counters.recordSilence(durationMs, now());
  }

  continued(cause: ContinuationCause, silenceMs: number, tokens: number): void {
    this.#context.counters.recordContinuation(cause, now());
    this.#context.log.write('info', 'answer-continued', { cause, silenceMs: Math.round(silenceMs), tokens });
  }

  end(result: AnswerResult, response: JsonObject | null, error: SessionError | null): void {
    const { counters, log } = this.#context;
    if (error !== null) {
      const { hasText, reason, isRefused, tokens } = error;
      if (isRefused) counters.recordRefusedContinuation(now());
      log.write('warn', hasText ? 'answer-interrupted' : 'answer-rejected', { reason, tokens });
    }
    this.#finishResponse(response, error);
    counters.recordAnswer(result, now());
    this.#onEnd(this);
  }

  /** @param body the complete answer or an error object, or null if there is nothing more to send */
  #finishResponse(body: JsonObject | null, error: SessionError | null): void {
    const client = this.#client;
    if (body === null) client.end();
    // Once a stream has begun, its status cannot change, so an error becomes its last event.
    else if (client.headersSent) client.end(eventOf(body));
    else if (error === null) sendJson(client, 200, body, this.#engineHeaders);
    else if (error.status !== undefined) sendJson(client, error.status, body, this.#engineHeaders);
    else if (this.#lastRejection !== null) sendBuffered(client, this.#lastRejection);
    else sendJson(client, 503, body, this.#engineHeaders);
  }

  async #fetchFacts(needsContextLength: boolean, unsureIds: readonly number[]): Promise<ContinuationFacts> {
    const [contextLength, incompleteIds] = await Promise.all([
      needsContextLength ? this.#context.engines.contextLength(this.#model, this.#clientHeaders) : null,
      this.#countIncompleteTokens(unsureIds),
    ]);
    return { contextLength, incompleteIds };
  }

  /**
   * Counts the trailing tokens that hold only a part of a character, by dropping one after the other until the rest
   * decodes cleanly. Returns 0 if it never does, and null if the engines cannot detokenize.
   */
  async #countIncompleteTokens(tokenIds: readonly number[]): Promise<number | null> {
    for (let dropped = 0; dropped < tokenIds.length; dropped++) {
      const remaining = tokenIds.slice(0, tokenIds.length - dropped);
      const text = await this.#context.engines.detokenize(this.#model, remaining, this.#clientHeaders);
      if (text === null) return null;
      if (!text.endsWith(REPLACEMENT_CHARACTER)) return dropped;
    }
    return 0;
  }

  /** Passes an engine's server-sent events to the session. */
  #readStream(stream: EngineStream, incoming: IncomingMessage): void {
    let receivedMs = now();
    const headers = forwardableHeaders(incoming.headers);
    this.#engineHeaders = headers;
    this.#session.accepted(stream, receivedMs);
    const parser = createParser({ onEvent: ({ data }) => this.#session.handleData(stream, data, receivedMs) });
    incoming.setEncoding('utf8');
    incoming.on('data', (text: string) => {
      receivedMs = now();
      this.#engineHeaders = headers;
      parser.feed(text);
    });
    // A broken stream can look like a normal end, so every close is reported as a failure, with or without an error.
    // The session ignores the report if it has finished with this stream.
    incoming.on('error', () => {});
    incoming.once('close', () => this.#reportFailure(stream, 'the stream ended early', true));
  }

  #readRejection(stream: EngineStream, incoming: IncomingMessage): void {
    bufferResponse(incoming).then(
      (response) => {
        this.#lastRejection = response;
        this.#session.rejected(stream, response.status, now());
      },
      (error) => this.#reportFailure(stream, error.message, true),
    );
  }

  #reportFailure(stream: EngineStream, reason: string, crashed: boolean): void {
    this.#session.failed(stream, reason, crashed, now());
  }
}
