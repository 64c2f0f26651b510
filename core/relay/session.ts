/**
 * Brings one answer from the engines to its client. The host sends the requests and reports what the engines do. It calls
 * `look` regularly.
 */
import { isObject, type JsonObject, jsonIn } from '../text/json.ts';
import { after, type MonoMs } from '../time.ts';
import type { Answer, Source } from './answer.ts';
import {
  type Attempt,
  type AttemptLimits,
  Attempts,
  acceptAttempt,
  addAttempt,
  type ExtraRequests,
  failAttempt,
  isHopeless,
  keepAttempt,
  nextAttemptMs,
  noteFirstText,
  noteQuickTakeover,
  takeCopy,
  takeExtraRequest,
} from './attempts.ts';
import { errorIn, failureOf, namedEvent } from './chunks.ts';
import { lacksModel, refusedContext } from './context.ts';
import { ContinuedAnswer, type ModelFacts } from './continued-answer.ts';
import type { Lookup } from './lookups.ts';
import { PassedAnswer } from './passed-answer.ts';
import { type AnswerRequest, interruption, PATHS } from './request.ts';

/** Why another engine continued an answer. */
export type ContinuationCause = 'broken' | 'silent';

/** `rejected`: the engines did not accept the request. `canceled`: the client disconnected. */
export type AnswerResult = 'complete' | 'interrupted' | 'rejected' | 'canceled';

/** A request to an engine, and its response. */
export class EngineStream implements Attempt {
  stage: Attempt['stage'] = 'sent';
  latestMs: MonoMs;
  readonly sentMs: MonoMs;
  readonly source: Source;
  readonly cause: ContinuationCause;
  /** Closes the connection. The host sets it. */
  close: () => void = () => {};
  /** Tells the host that this stream has produced its first text. The host sets it. */
  answered: () => void = () => {};

  constructor(source: Source, cause: ContinuationCause, nowMs: MonoMs) {
    this.source = source;
    this.cause = cause;
    this.latestMs = nowMs;
    this.sentMs = nowMs;
  }
}

/** What all answers of a relay share. */
export interface SharedLimits extends AttemptLimits, ModelFacts {
  readonly extra: ExtraRequests;
  /** Number of answers in progress. */
  readonly answers: number;
}

export interface SessionHost {
  readonly limits: SharedLimits;
  /** Sends a request to an engine. */
  send(stream: EngineStream, path: string, body: string): void;
  /** Sends a lookup, sets its `reply` if there is one, and then calls `lookedUp`. */
  lookUp(lookup: Lookup): void;
  /** Sends events to the client. */
  write(events: string): void;
  /** Ends the response for the client. `error`: the answer is not complete. */
  end(result: AnswerResult, response: JsonObject | null, error: SessionError | null): void;
  /** Another engine continues the answer. */
  continued(cause: ContinuationCause, silenceMs: number, tokens: number): void;
  /** Text arrived after a time without text. */
  silent(durationMs: number): void;
}

export interface SessionError {
  readonly hasText: boolean;
  readonly reason: string;
  /** No other engine could continue the answer. */
  readonly isRefused: boolean;
  readonly tokens: number;
  /** The error as the last event of a stream. */
  readonly event: string;
  /** The status of an error that an engine sent inside its stream. */
  readonly status?: number;
}

/** A silent stream gets a comment this often, because proxies close idle connections, often after 60 s. */
const COMMENT_MS = 15_000;

/** The comment in a stream when another engine continues the answer. */
export const CONTINUED = 'continued by another engine';

/** The pause before a lookup that no engine has answered is sent again. */
const LOOKUP_PAUSE_MS = 250;
const MAX_LOOKUP_MS = 2_000;

/** Text resets the count of crashes, so a request that crashes each engine after some text needs a limit of its own. */
const MAX_RESTARTS = 4;

/** Shorter silences are not counted. */
const COUNTED_SILENCE_MS = 1_000;

export class AnswerSession {
  #answer: Answer;
  readonly #host: SessionHost;
  readonly #attempts: Attempts<EngineStream>;
  /** The reason why no other engine can continue the answer. */
  #refusal: string | null = null;
  /** The error with which an engine has refused to start the answer. */
  #rejection: JsonObject | null = null;
  #restarts = 0;
  #latestProblem = 'no engine responds';
  #latestTextMs: MonoMs;
  #latestWriteMs: MonoMs;
  /** The limit on extra requests has allowed the next one, which waits for lookups. */
  #isPreparing = false;
  #isOver = false;

  constructor(request: AnswerRequest, host: SessionHost, nowMs: MonoMs) {
    this.#answer = request.obstacle === null ? new ContinuedAnswer(request, host.limits) : new PassedAnswer(request);
    this.#host = host;
    this.#attempts = new Attempts(nowMs, request.streams);
    this.#latestTextMs = nowMs;
    this.#latestWriteMs = nowMs;
  }

  /** Does what is due: requests to engines, events for the client, and the end. */
  look(nowMs: MonoMs): void {
    while (!this.#isOver && this.#step(nowMs));
    if (this.#isOver) return;
    const { unsent } = this.#answer;
    for (const lookup of unsent.splice(0)) {
      if (nowMs >= lookup.dueMs) this.#host.lookUp(lookup);
      else unsent.push(lookup);
    }
    if (nowMs - this.#latestWriteMs >= COMMENT_MS) this.#write(': waiting for an engine\n\n', nowMs);
  }

  /** Returns true if another step can follow at once. */
  #step(nowMs: MonoMs): boolean {
    const answer = this.#answer;
    const attempts = this.#attempts;
    const events = answer.read(nowMs);
    if (typeof events !== 'string') return this.#giveUp(events.reason);
    if (events !== '') this.#write(events, nowMs);
    const isDue = nowMs >= nextAttemptMs(attempts, this.#host.limits);
    if (answer.state === 'complete') close(attempts.open.splice(0));
    if (answer.state === 'complete' || (answer.state === 'ended' && isDue)) {
      const ending = answer.end();
      if (ending.type === 'end') {
        this.#write(ending.events, nowMs);
        this.#end('complete', ending.response, null);
        return false;
      }
      // A silent stream can still deliver what is missing.
      if (attempts.open.length > 0) return false;
      if (ending.type === 'refused') return this.#giveUp(ending.reason);
      return isHopeless(attempts, true, nowMs) && this.#giveUp(this.#latestProblem);
    }
    if (isHopeless(attempts, this.#refusal === null, nowMs)) return this.#giveUp(this.#refusal);
    if (!isDue || this.#refusal !== null) this.#isPreparing = false;
    else this.#isPreparing ||= this.#canSend(nowMs);
    return this.#isPreparing && this.#request(nowMs);
  }

  /** Ends the answer with an error. But a client without a stream has no text yet, so its answer can start again. */
  #giveUp(refusal: string | null): boolean {
    const { request, hasText } = this.#answer;
    this.#refusal = refusal;
    if (request.streams || !hasText || refusal === null || this.#restarts >= MAX_RESTARTS) {
      this.#interrupt();
      return false;
    }
    this.#restarts++;
    this.#refusal = null;
    close(this.#attempts.open.splice(0));
    this.#answer = new ContinuedAnswer(request, this.#host.limits);
    return true;
  }

  #canSend(nowMs: MonoMs): boolean {
    const { extra, answers } = this.#host.limits;
    const newest = this.#attempts.open.at(-1);
    if (newest === undefined) return true;
    return newest.stage === 'accepted' ? takeCopy(extra, nowMs) : takeExtraRequest(extra, answers, nowMs);
  }

  /** Returns false if the request waits for lookups. */
  #request(nowMs: MonoMs): boolean {
    const next = this.#answer.next();
    if (next.type === 'waiting') return false;
    this.#isPreparing = false;
    if (next.type === 'complete') this.#answer.state = 'complete';
    else if (next.type === 'refused') this.#refusal = next.reason;
    else {
      const cause = this.#attempts.open.some(({ stage }) => stage === 'streaming') ? 'silent' : 'broken';
      const stream = new EngineStream(next.source, cause, nowMs);
      close(addAttempt(this.#attempts, stream));
      this.#host.send(stream, next.path, next.body);
    }
    return true;
  }

  /** A lookup has ended, with or without a reply. */
  lookedUp(lookup: Lookup, nowMs: MonoMs): void {
    if (lookup.reply === undefined) {
      lookup.dueMs = after(nowMs, LOOKUP_PAUSE_MS);
      lookup.expectedMs = Math.max(lookup.expectedMs, Math.min(MAX_LOOKUP_MS, 2 * lookup.expectedMs));
      this.#answer.unsent.push(lookup);
    }
    this.look(nowMs);
  }

  /** An engine accepted the request. */
  accepted(stream: EngineStream, nowMs: MonoMs): void {
    if (this.#attempts.open.includes(stream)) close(acceptAttempt(this.#attempts, stream, nowMs));
  }

  /** Handles an event in the stream of an engine. Only some APIs give their events a name. */
  handleData(stream: EngineStream, data: string, nowMs: MonoMs, name?: string): void {
    if (this.#isOver || !this.#attempts.open.includes(stream)) return;
    const answer = this.#answer;
    if (data === '[DONE]') {
      if (answer.handleDone()) {
        answer.state = 'complete';
        this.look(nowMs);
      } else this.failed(stream, 'the stream has no end', true, nowMs);
      return;
    }
    const chunk = jsonIn(data);
    if (isObject(chunk)) this.#handleChunk(stream, chunk, namedEvent(name, data), nowMs);
    else this.failed(stream, 'the engine sent an invalid chunk', true, nowMs);
  }

  #handleChunk(stream: EngineStream, chunk: JsonObject, event: string, nowMs: MonoMs): void {
    const answer = this.#answer;
    const [hadText, before] = [answer.hasText, answer.continuations];
    const result = failureOf(chunk) ?? answer.handleChunk(stream.source, chunk, event);
    if (result.type === 'failed') {
      const { status = 500 } = result;
      const isMistake = status >= 400 && status < 500 && status !== 408 && status !== 429;
      // Other engines would reject the request too, so the client gets the engine's own error.
      if (isMistake && !stream.source.isContinuation) this.#passError(chunk, event, status);
      else this.failed(stream, result.problem, true, nowMs);
      return;
    }
    if (result.hasText && stream.stage !== 'streaming') {
      const { extra, silenceMs } = this.#host.limits;
      noteFirstText(extra, nowMs - stream.sentMs);
      if (stream.cause === 'silent' && nowMs - stream.sentMs <= silenceMs) noteQuickTakeover(extra, nowMs);
      stream.answered();
    }
    close(keepAttempt(this.#attempts, stream, result.hasText, nowMs));
    if (result.hasText) {
      const silenceMs = nowMs - this.#latestTextMs;
      if (hadText && silenceMs > COUNTED_SILENCE_MS) this.#host.silent(silenceMs);
      if (answer.continuations > before) {
        this.#host.continued(stream.cause, silenceMs, answer.tokens);
        this.#write(`: ${CONTINUED}\n\n`, nowMs);
      }
      // The cause of an earlier refusal may be gone, for example together with the engine that refused.
      if (answer.request.obstacle === null) this.#refusal = null;
    }
    // Tokens that a parser holds back are no silence of the engine.
    if (result.hasText || stream.stage === 'streaming') this.#latestTextMs = nowMs;
    if (result.events !== '') this.#write(result.events, nowMs);
    if (stream.source.isContinuation) this.look(nowMs);
  }

  /**
   * An engine or the load balancer sent an error instead of a stream.
   * @param asksAgain the host has chosen this engine, and has another way for the next request
   */
  rejected(stream: EngineStream, status: number, nowMs: MonoMs, error = '', asksAgain = false): void {
    const { open } = this.#attempts;
    if (!open.includes(stream)) return;
    if (this.#canAvoid(status, error) || asksAgain) {
      close(open.splice(open.indexOf(stream), 1));
      // The next request replaces this one, so it counts as no failure and needs no pause.
      this.#attempts.sent--;
      this.look(nowMs);
      return;
    }
    const isBusy = status === 408 || status === 429;
    // The request is wrong, or the client must wait. Only the other open requests can still complete the answer.
    if (status < 500 && !(isBusy && (this.#answer.hasText || open.length > 1))) {
      const isUnfit = this.#answer.hasText && refusedContext(status, error) !== null;
      const lack = lacksModel(status, error) ? 'they lack its model' : 'their contexts are too short';
      this.#refusal = isUnfit ? lack : `an engine rejected the request with status ${status}`;
      this.#rejection = errorIn(status, error);
    }
    this.failed(stream, `the latest status was ${status}`, status === 500 || status === 502, nowMs);
  }

  /** Returns true if the next request can succeed although an engine has called this one invalid. */
  #canAvoid(status: number, error: string): boolean {
    const { request, hasText } = this.#answer;
    const contextLength = refusedContext(status, error);
    if (contextLength !== null) return this.#answer.handleShortContext(contextLength);
    // Some servers refuse the parameter that the relay has added.
    const isOwnFault = status >= 400 && status < 500 && request.obstacle === null && error.includes('return_token_ids');
    if (!isOwnFault || hasText || !request.streams) return false;
    this.#answer = new PassedAnswer({ ...request, obstacle: 'an engine without token IDs' });
    return true;
  }

  /** The request failed, or its stream ended early. */
  failed(stream: EngineStream, problem: string, crashed: boolean, nowMs: MonoMs): void {
    if (this.#isOver || !this.#attempts.open.includes(stream)) return;
    stream.close();
    this.#latestProblem = problem;
    failAttempt(this.#attempts, stream, crashed, nowMs);
    this.look(nowMs);
  }

  /** The client disconnected. */
  cancel(): void {
    this.#end('canceled', null, null);
  }

  #write(events: string, nowMs: MonoMs): void {
    if (!this.#answer.request.streams) return;
    this.#host.write(events);
    this.#latestWriteMs = nowMs;
  }

  #passError(chunk: JsonObject, event: string, status: number): void {
    const { hasText, tokens } = this.#answer;
    if (this.#answer.request.streams) this.#host.write('');
    const reason = `an engine rejected the request with status ${status}`;
    this.#end('rejected', chunk, { hasText, reason, isRefused: false, tokens, event, status });
  }

  /** Ends the answer with an error. */
  #interrupt(): void {
    const { hasText, tokens, request } = this.#answer;
    const reason = this.#refusal ?? this.#latestProblem;
    const message = hasText
      ? `The engine of this answer stopped, and no other engine can continue the answer: ${reason}. Send the request again.`
      : `No engine answers the request: ${reason}. Send the request again later.`;
    const error = interruption(PATHS[request.api], message);
    // After a comment, the client's response cannot get the engine's status any more, but it can get its words.
    const event = this.#answer.errorEvent(hasText ? error : (this.#rejection ?? error));
    const details = { hasText, reason, isRefused: hasText && this.#refusal !== null, tokens, event };
    this.#end(hasText ? 'interrupted' : 'rejected', error, details);
  }

  #end(result: AnswerResult, response: JsonObject | null, error: SessionError | null): void {
    if (this.#isOver) return;
    this.#isOver = true;
    close(this.#attempts.open.splice(0));
    this.#host.end(result, response, error);
  }
}

function close(streams: readonly EngineStream[]): void {
  for (const stream of streams) stream.close();
}
