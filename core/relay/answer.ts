/** What a session needs of an answer. `ContinuedAnswer` can go on with another engine, and `PassedAnswer` cannot. */
import type { JsonObject } from '../text/json.ts';
import type { MonoMs } from '../time.ts';
import type { Failure } from './chunks.ts';
import type { Lookup } from './lookups.ts';
import type { AnswerRequest } from './request.ts';

/** The answer needs the reply to a lookup first. */
export const WAITING = { type: 'waiting' } as const;

export interface Refusal {
  readonly type: 'refused';
  readonly reason: string;
}

export const refused = (reason: string): Refusal => ({ type: 'refused', reason });

/** A client that asked for token counts must not get an end without them. */
export const NO_USAGE = refused('its token counts are missing');

export type NextRequest =
  | { readonly type: 'request'; readonly path: string; readonly body: string; readonly source: Source }
  /** The answer has all its tokens. */
  | { readonly type: 'complete' }
  | typeof WAITING
  | Refusal;

export type Ending =
  /** `events`: the last ones of a stream. `response`: the whole answer for a client without a stream. */
  { readonly type: 'end'; readonly events: string; readonly response: JsonObject | null } | typeof WAITING | Refusal;

/** `hasText`: the answer made progress. `events`: for the client. */
export type ChunkResult = { readonly type: 'taken'; readonly hasText: boolean; readonly events: string } | Failure;

export const NOTHING: ChunkResult = { type: 'taken', hasText: false, events: '' };

/** Where a continuation starts. */
export interface Cut {
  /** Number of tokens in its prompt that belong to the answer. It generates later ones again. */
  readonly tokens: number;
  /** The text of these tokens. Null: unknown. */
  readonly text: string | null;
  readonly maxTokens: number;
  /** Whether the engine's parsers decode the continuation. */
  readonly isParsed: boolean;
}

/** The stream of one engine. */
export class Source {
  /** Null: the engine got the client's request. */
  readonly cut: Cut | null;
  hasText = false;
  promptIds: readonly number[] = [];
  /** Tokens whose text has not arrived. */
  readonly idsWithoutText: number[] = [];
  /** Events before the first text. They wait, so that another engine can still start the answer. */
  opening = '';

  constructor(cut: Cut | null) {
    this.cut = cut;
  }

  get isContinuation(): boolean {
    return this.cut !== null;
  }

  /** Returns the waiting events, followed by this one. */
  release(event: string): string {
    const events = this.opening + event;
    this.opening = '';
    return events;
  }
}

export interface Answer {
  readonly request: AnswerRequest;
  /** `ended`: the answer has its last token, but the engine may still send token counts. `complete`: it needs no stream. */
  state: 'running' | 'ended' | 'complete';
  readonly hasText: boolean;
  readonly tokens: number;
  readonly continuations: number;
  /** The session sends these lookups. */
  readonly unsent: Lookup[];
  /** Returns the request that starts or continues the answer. */
  next(): NextRequest;
  /** @param event the server-sent event that contains the chunk */
  handleChunk(source: Source, chunk: JsonObject, event: string): ChunkResult;
  /** The engine has sent `[DONE]`. Returns false if that is too early. */
  handleDone(): boolean;
  /** An engine refused the request, because its context has only this length. Returns true if another one may take it. */
  handleShortContext(length: number): boolean;
  /** Returns the events that have become ready. */
  read(nowMs: MonoMs): string | Refusal;
  end(): Ending;
  /** Returns the event that ends the client's stream with this error. */
  errorEvent(error: JsonObject): string;
}
