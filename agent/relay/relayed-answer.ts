/**
 * The I/O for one LLM answer. An `AnswerSession` (core/relay/session.ts) decides when to send a request to the engines,
 * and what the client receives. This class carries out those decisions over HTTP, and tells the session what the
 * engines do.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Lookup } from '@synkti/core/relay/lookups';
import type { AnswerRequest } from '@synkti/core/relay/request';
import {
  type AnswerResult,
  AnswerSession,
  type ContinuationCause,
  type EngineStream,
  type SessionError,
  type SessionHost,
  type SharedLimits,
} from '@synkti/core/relay/session';
import { messageOf } from '@synkti/core/text/error-message';
import type { JsonObject } from '@synkti/core/text/json';
import type { MonoMs } from '@synkti/core/time';
import { createParser } from 'eventsource-parser';
import type { Log } from '../base/log.ts';
import type { RelayCounters } from './counters.ts';
import {
  type BufferedResponse,
  bufferResponse,
  type Engines,
  forwardableHeaders,
  type Headers,
  type Sender,
  type Sent,
} from './engine.ts';
import { now, sendBuffered, sendJson } from './forward.ts';

/** What all answers of a relay share. */
export interface RelayContext {
  readonly engines: Engines;
  readonly senderFor: (request: AnswerRequest) => Sender;
  readonly counters: RelayCounters;
  readonly log: Log;
  /** Every answer updates `usualResponseMs`, the moving average of how long an engine takes to begin its stream. */
  readonly limits: SharedLimits & { usualResponseMs: number };
}

const STREAM_HEADERS = { 'content-type': 'text/event-stream; charset=utf-8', 'cache-control': 'no-cache' };
/** Each new measurement moves the average response time by a tenth of the difference. */
const SMOOTHING_DIVISOR = 10;

export class RelayedAnswer implements SessionHost {
  readonly limits: RelayContext['limits'];
  readonly #session: AnswerSession;
  readonly #sender: Sender;
  /** The query of the client's URL. */
  readonly #search: string;
  readonly #client: ServerResponse;
  /** The client's request headers, which every request to the engines repeats because they contain the API key. */
  readonly #clientHeaders: Headers;
  readonly #context: RelayContext;
  readonly #onEnd: (answer: RelayedAnswer) => void;
  /** The last response that was not a stream. The client gets it if no engine accepts the request. */
  #lastRejection: BufferedResponse | null = null;
  /** The response headers, such as `x-request-id`, of the engine that most recently sent something. */
  #engineHeaders: Headers = {};
  #lastSent: Sent | null = null;
  #hasText = false;

  /** Sends the first request at once. */
  constructor(
    request: AnswerRequest,
    search: string,
    client: ServerResponse,
    clientHeaders: Headers,
    context: RelayContext,
    onEnd: (answer: RelayedAnswer) => void,
  ) {
    this.limits = context.limits;
    this.#search = search;
    this.#client = client;
    this.#clientHeaders = clientHeaders;
    this.#context = context;
    this.#onEnd = onEnd;
    this.#sender = context.senderFor(request);
    this.#session = new AnswerSession(request, this, now());
    client.once('close', () => this.#session.cancel());
    this.tick(now());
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

  lookUp(lookup: Lookup): void {
    this.#context.engines
      .lookUp(lookup, this.#clientHeaders)
      .then(() => this.#session.lookedUp(lookup, now()))
      .catch((error) => this.abort(error));
  }

  send(stream: EngineStream, path: string, body: string): void {
    const headers = { ...this.#clientHeaders, 'content-type': 'application/json' };
    this.#lastSent = this.#sender('POST', path + this.#search, headers, body);
    const { outgoing: request, answered, asksAgain, isDirect } = this.#lastSent;
    stream.answered = () => {
      this.#hasText = true;
      answered();
    };
    stream.close = () => void request.destroy();
    request.on('error', (error: NodeJS.ErrnoException) => {
      // The other end may close an idle pooled connection at any time. Only the reset of a new one suggests a crash.
      const crashed = error.code === 'ECONNRESET' && !request.reusedSocket && !(isDirect && stream.stage === 'sent');
      this.#reportFailure(stream, error.message, crashed);
    });
    request.once('response', (incoming) => {
      // An engine that cannot stream responds with JSON. The client gets that unchanged, as it would get an error.
      const isStream = incoming.statusCode === 200 && !incoming.headers['content-type']?.includes('/json');
      if (isStream) {
        this.limits.usualResponseMs += (now() - stream.sentMs - this.limits.usualResponseMs) / SMOOTHING_DIVISOR;
        this.#readStream(stream, incoming);
      } else this.#readRejection(stream, incoming, asksAgain);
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
    if (result === 'canceled' ? !this.#hasText : result !== 'complete') this.#lastSent?.failed();
    this.#finishResponse(response, error);
    counters.recordAnswer(result, now());
    this.#onEnd(this);
  }

  /** @param body the complete answer or an error object, or null if there is nothing more to send */
  #finishResponse(body: JsonObject | null, error: SessionError | null): void {
    const client = this.#client;
    if (body === null) client.end();
    // Once a stream has begun, its status cannot change, so an error becomes its last event.
    else if (client.headersSent) client.end(error?.event);
    else if (error === null) sendJson(client, 200, body, this.#engineHeaders);
    else if (error.status !== undefined) sendJson(client, error.status, body, this.#engineHeaders);
    else if (this.#lastRejection !== null) sendBuffered(client, this.#lastRejection);
    else sendJson(client, 503, body, this.#engineHeaders);
  }

  /** Passes an engine's server-sent events to the session. */
  #readStream(stream: EngineStream, incoming: IncomingMessage): void {
    let receivedMs = now();
    const headers = forwardableHeaders(incoming.headers);
    this.#engineHeaders = headers;
    this.#session.accepted(stream, receivedMs);
    const parser = createParser({
      onEvent: ({ data, event }) => this.#session.handleData(stream, data, receivedMs, event),
    });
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

  #readRejection(stream: EngineStream, incoming: IncomingMessage, asksAgain: Sent['asksAgain']): void {
    bufferResponse(incoming).then(
      (response) => {
        this.#lastRejection = response;
        const error = response.body.toString('utf8');
        this.#session.rejected(stream, response.status, now(), error, asksAgain(response.status, error));
      },
      (error) => this.#reportFailure(stream, error.message, true),
    );
  }

  #reportFailure(stream: EngineStream, reason: string, crashed: boolean): void {
    this.#session.failed(stream, reason, crashed, now());
  }
}
