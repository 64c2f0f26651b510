/**
 * One answer to a client, from the streams of one or more engines.
 *
 * The first engine gets the client's request, and the client gets its chunks without the token IDs. If its stream ends
 * early or is silent, another engine continues the answer from the token IDs, and a decoder makes chunks of that.
 *
 * Some tokens have no text yet, for example the first half of a character or the start of a tool call. The next engine
 * generates them again, so a token counts only when text arrives with it or after it. That need not be all its text. So
 * each decoder starts by finding what the client lacks of the tokens before the cut.
 */
import { isObject, type JsonObject } from '../text/json.ts';
import type { MonoMs } from '../time.ts';
import {
  type Answer,
  type ChunkResult,
  type Cut,
  type Ending,
  type NextRequest,
  NO_USAGE,
  NOTHING,
  type Refusal,
  refused,
  Source,
  WAITING,
} from './answer.ts';
import { choicesOf, eventOf, hasContent, hasOnlyIds, headOf, textOf, withoutIds } from './chunks.ts';
import { continuationLimit, MAX_CONTEXT_REFUSALS } from './context.ts';
import type { Decoder } from './decoder.ts';
import { EngineDecoder } from './engine-decoder.ts';
import { ENOUGH_TOKENS, type Lookup, Lookups, type Rendering } from './lookups.ts';
import type { ParserTime } from './parser-time.ts';
import { heldBack, isReasoning, PlainDecoder } from './plain-decoder.ts';
import { type AnswerRequest, continuationBody, firstBody, grammarCause, isOfMistral, PATHS } from './request.ts';
import { Stops } from './stops.ts';
import { Transcript } from './transcript.ts';
import { usageOf } from './usage.ts';

/** What the answers of a relay know about its model. */
export interface ModelFacts {
  /** The text between the reasoning and the answer of a model. */
  readonly reasoningEnd: string;
  /** True after an engine has reported `reasoning_tokens`. */
  countsReasoning?: boolean;
  readonly parserTime: ParserTime;
}

/** Text ends with this character if its tokens stop in the middle of a character. */
const REPLACEMENT_CHARACTER = '\uFFFD';
const NO_TEXTS = refused('the engine cannot return the text of tokens');
const LENGTH: JsonObject = { finish_reason: 'length', stop_reason: null };

/** The endpoint of the parsers keeps all special tokens, so it would show end tokens that the chat API hides. */
const needsParsers = ({ hasTools, body }: AnswerRequest, rendering: Rendering): boolean =>
  hasTools || rendering.keepsSpecialTokens || (rendering.hasReasoningParser && body.ignore_eos !== true);

export class ContinuedAnswer implements Answer {
  readonly request: AnswerRequest;
  readonly transcript = new Transcript();
  readonly lookups: Lookups;
  state: Answer['state'] = 'running';
  continuations = 0;
  promptIds: readonly number[] = [];
  readonly #model: ModelFacts;
  /** Fields that are the same in all chunks, such as `id`. Null: the answer has no text. */
  #head: JsonObject | null = null;
  /** Other fields of the first engine's chunks, such as `timings`, for a client that wants no stream. */
  readonly #extras: JsonObject = {};
  readonly #answerIds: number[] = [];
  /** Number of tokens in the newest chunk with text. */
  #newestIds = 0;
  /** Null while the first engine has the answer. */
  #rest: { readonly decoder: Decoder; readonly stops: Stops } | null = null;
  /** The engine's own token counts. */
  #usage: JsonObject | null = null;
  #hasDone = false;
  #end: JsonObject = LENGTH;
  /** The context length from the latest refusal that leaves room for the answer. */
  #contextLength: number | null = null;
  #contextRefusals = 0;
  /** The latest continuation reached a limit that only a context length had set. */
  #fillsContext = false;

  constructor(request: AnswerRequest, model: ModelFacts) {
    this.request = request;
    this.lookups = new Lookups(request, model.reasoningEnd);
    this.#model = model;
  }

  get hasText(): boolean {
    return this.#head !== null;
  }

  get tokens(): number {
    return this.#answerIds.length;
  }

  get unsent(): Lookup[] {
    return this.lookups.unsent;
  }

  next(): NextRequest {
    const { request, lookups, promptIds, transcript } = this;
    if (!this.hasText)
      return { type: 'request', path: PATHS[request.api], body: firstBody(request), source: new Source(null) };
    if (promptIds.length === 0 || this.tokens === 0) return refused('the engine returns no token IDs');
    const wanted = (request.maxTokens ?? Number.POSITIVE_INFINITY) - this.tokens;
    if (wanted <= 0 || (this.#fillsContext && this.#contextRefusals >= MAX_CONTEXT_REFUSALS)) {
      this.#rest?.stops.flush();
      return { type: 'complete' };
    }
    // All lookups start at once, so that the client waits only for the slowest.
    const context = this.#contextLength ?? (request.maxTokens === null ? lookups.contextLength() : null);
    const rendering = lookups.rendering(promptIds.length);
    const start = this.#findStart();
    if (rendering === null && request.hasTools)
      return refused('the request uses tools, and the engines lack --enable-scale-out');
    // Mistral's parser gives every chat a grammar. Without tools, it allows any text, so a continuation does without it.
    if (rendering?.grammar && (request.hasTools || !isOfMistral(rendering.grammar)))
      return refused(
        `the request uses ${grammarCause(request, rendering.grammar)}, which vLLM enforces with a grammar`,
      );
    if (context === undefined || rendering === undefined || start === undefined) return WAITING;
    if (context === null && request.maxTokens === null) {
      return refused('the request has no max_tokens, and the engine reports no max_model_len');
    }
    const isParsed = rendering !== null && needsParsers(request, rendering);
    if (start === null || !this.#canStartAt(start, isParsed)) return NO_TEXTS;
    const maxTokens = continuationLimit(context, promptIds.length + this.tokens, wanted) + this.tokens - start.tokens;
    // The end of the reasoning can be a special token.
    const settings = rendering?.settings ?? (isReasoning(transcript) ? { skip_special_tokens: false } : {});
    const answerIds = this.#answerIds.slice(0, start.tokens);
    const body = continuationBody(request, { promptIds, answerIds, maxTokens, settings });
    return { type: 'request', path: PATHS.completion, body, source: new Source({ ...start, maxTokens, isParsed }) };
  }

  /**
   * Leaves out the tokens of an incomplete character, because an engine would respond to them with wrong text, even with
   * text of the prompt. A chunk with one token and text has no such end, but a limit can.
   * Undefined: a lookup is needed. Null: it failed.
   */
  #findStart(): Pick<Cut, 'tokens' | 'text'> | null | undefined {
    const whole = { tokens: this.tokens, text: null };
    const isSure = this.#newestIds <= 1 && !this.#fillsContext;
    // A decoder knows what it has held back.
    if (isSure && this.#rest !== null) return whole;
    const isNeeded = !isSure || this.request.stops.length > 0 || isReasoning(this.transcript);
    for (let tokens = this.tokens; tokens > Math.max(0, this.tokens - ENOUGH_TOKENS); tokens--) {
      const text = this.lookups.textOf(this.#answerIds, tokens, isNeeded);
      if (text === undefined) return undefined;
      if (text === null) return isSure ? whole : null;
      if (isSure || !text.endsWith(REPLACEMENT_CHARACTER)) return { tokens, text };
    }
    return { ...whole, text: this.lookups.textOf(this.#answerIds, this.tokens, isNeeded) ?? null };
  }

  /**
   * With stop strings, an engine always holds back text. The client would lose that text unless the relay can recover
   * it from the tokens.
   */
  #canStartAt({ tokens, text }: Pick<Cut, 'tokens' | 'text'>, isParsed: boolean): boolean {
    if (this.request.stops.length === 0 || (this.#rest !== null && tokens === this.tokens)) return true;
    return text !== null && (isParsed || heldBack(text, this.transcript, this.#model.reasoningEnd) !== null);
  }

  handleShortContext(length: number): boolean {
    if (length > this.promptIds.length + this.tokens) this.#contextLength = length;
    return ++this.#contextRefusals < MAX_CONTEXT_REFUSALS || this.#fillsContext;
  }

  handleChunk(source: Source, chunk: JsonObject): ChunkResult {
    const [choice] = choicesOf(chunk);
    const ids = choice === undefined ? null : this.#takeTokens(source, chunk, choice);
    if (source.cut !== null) {
      if (choice === undefined || ids === null) return NOTHING;
      this.#continue(source.cut, choice, ids);
      return { type: 'taken', hasText: true, events: '' };
    }
    if (choice !== undefined && ids !== null) {
      this.transcript.add(isObject(choice.delta) ? choice.delta : { content: choice.text });
      if (typeof choice.finish_reason === 'string') this.#finish('ended', choice);
    }
    if (isObject(chunk.usage) && this.state !== 'running') {
      this.#usage = chunk.usage;
      if (this.request.api === 'chat') this.#model.countsReasoning = isObject(chunk.usage.completion_tokens_details);
    }
    if (choice !== undefined && hasOnlyIds(choice)) return NOTHING;
    if (!this.request.streams) Object.assign(this.#extras, withoutIds(chunk));
    const event = this.request.streams ? eventOf(withoutIds(chunk)) : '';
    if (this.hasText) return { type: 'taken', hasText: ids !== null, events: source.release(event) };
    source.opening += event;
    return NOTHING;
  }

  /** Returns the tokens that count from now on, or null if the chunk has no text. */
  #takeTokens(source: Source, chunk: JsonObject, choice: JsonObject): readonly number[] | null {
    const promptIds = chunk.prompt_token_ids ?? choice.prompt_token_ids;
    if (Array.isArray(promptIds)) source.promptIds = promptIds;
    const newest: readonly number[] = Array.isArray(choice.token_ids) ? choice.token_ids : [];
    for (const id of newest) source.idsWithoutText.push(id);
    if (!hasContent(choice)) return null;
    if (!this.hasText) {
      this.#head = headOf(chunk);
      this.promptIds = source.promptIds;
    }
    if (!source.hasText && source.cut !== null) this.#takeOver(source.cut);
    source.hasText = true;
    const ids = source.idsWithoutText.splice(0);
    for (const id of ids) this.#answerIds.push(id);
    this.#newestIds = newest.length;
    this.#contextRefusals = 0;
    return ids;
  }

  /** Makes a continuation the source of the answer, once it has produced its first text. */
  #takeOver({ tokens, text, isParsed }: Cut): void {
    const { reasoningEnd, parserTime } = this.#model;
    this.continuations++;
    if (this.#rest !== null && tokens === this.tokens) return;
    this.#answerIds.length = tokens;
    const decoder = isParsed ? new EngineDecoder(this, parserTime) : new PlainDecoder(this.transcript, reasoningEnd);
    const unread = isParsed ? text : heldBack(text ?? '', this.transcript, reasoningEnd);
    const first = { ids: [...this.#answerIds], text: unread ?? '' };
    this.#rest = { decoder, stops: new Stops(this.request, decoder, text ?? '', first) };
  }

  #continue(cut: Cut, choice: JsonObject, ids: readonly number[]): void {
    const { maxTokens, includesStop } = this.request;
    const reason = textOf(choice.finish_reason);
    const isAtLimit = reason === 'length' && this.tokens === cut.tokens + cut.maxTokens;
    this.#fillsContext = isAtLimit && this.tokens !== maxTokens;
    const isLast = reason !== '' && !this.#fillsContext;
    // A stop token has no text, but the endpoint of the parsers would give it one.
    const piece = { ids: reason === 'stop' && !includesStop ? ids.slice(0, -1) : ids, text: textOf(choice.text) };
    const stop = this.#rest?.stops.add(piece, this.tokens, isLast ? reason : null) ?? null;
    if (stop !== null) this.#finish('complete', { finish_reason: 'stop', stop_reason: stop });
    else if (isLast) this.#finish('complete', choice);
  }

  #finish(state: 'ended' | 'complete', choice: JsonObject): void {
    const { delta: _, text: __, ...end } = withoutIds(choice);
    this.state = state;
    this.#end = end;
  }

  handleDone(): boolean {
    this.#hasDone = this.state !== 'running';
    return this.#hasDone;
  }

  read(nowMs: MonoMs): string | Refusal {
    const deltas = this.#rest?.decoder.read(nowMs) ?? '';
    if (typeof deltas === 'string') return deltas === '' ? '' : refused(deltas);
    for (const delta of deltas) this.transcript.add(delta);
    const isChat = this.request.api === 'chat';
    return deltas.map((delta) => this.#eventWith(isChat ? { delta } : { text: delta.content })).join('');
  }

  end(): Ending {
    const { api, streams, wantsUsage } = this.request;
    const { reasoning, reasoningField, content, calls } = this.transcript;
    if (this.#rest?.decoder.isDone === false) return WAITING;
    const usage = wantsUsage || !streams ? this.#counts() : null;
    if (usage === undefined) return WAITING;
    if (usage === null && (wantsUsage || !streams) && !this.#hasDone) return NO_USAGE;
    const isChat = api === 'chat';
    const isCall = calls.size > 0 && this.#end.finish_reason === 'stop';
    const end = isCall ? { ...this.#end, finish_reason: 'tool_calls' } : this.#end;
    if (streams) {
      // The client has the first engine's own end, if there was one.
      const isEndSent = this.#rest === null && this.#end !== LENGTH;
      const last = isEndSent ? '' : this.#eventWith({ ...(isChat ? { delta: {} } : { text: '' }), ...end });
      const counts = usage === null || usage === this.#usage ? '' : eventOf({ ...this.#head, choices: [], usage });
      return { type: 'end', events: `${last}${counts}data: [DONE]\n\n`, response: null };
    }
    const texts = reasoning === '' ? { content } : { content: content || null, [reasoningField]: reasoning };
    const message = { role: 'assistant', ...texts };
    const choices = [{ index: 0, ...(isChat ? { message } : { text: content }), logprobs: null, ...end }];
    const object = isChat ? 'chat.completion' : 'text_completion';
    return { type: 'end', events: '', response: { ...this.#extras, ...this.#head, object, choices, usage } };
  }

  errorEvent(error: JsonObject): string {
    return eventOf(error);
  }

  #eventWith(choice: JsonObject): string {
    return eventOf({ ...this.#head, choices: [{ index: 0, logprobs: null, finish_reason: null, ...choice }] });
  }

  /** Undefined: a lookup is needed. Null: the counts are unknown. */
  #counts(): JsonObject | null | undefined {
    const { streams, stops } = this.request;
    // vLLM miscounts the reasoning of a stream with stop strings. A client without a stream would get the right count.
    const isMiscounted = !streams && stops.length > 0 && isObject(this.#usage?.completion_tokens_details);
    if ((this.#usage !== null && !isMiscounted) || this.promptIds.length === 0) return this.#usage;
    const hasStopToken = this.#end.finish_reason === 'stop' && typeof this.#end.stop_reason !== 'string';
    const usage = usageOf(this, this.#answerIds, hasStopToken, this.#model.countsReasoning === true);
    return usage && { ...this.#usage, ...usage };
  }
}
