/**
 * Decodes a continuation with the engine's own parsers for reasoning and tool calls, at vLLM's `derender` endpoint.
 *
 * The parsers get all tokens from the start of the answer, and the client gets what it does not have yet. That covers
 * text that the first engine held back, and shows whether the engines parse alike. If they do not, the answer fails.
 *
 * The endpoint keeps no state, so it parses all earlier tokens again in each request. Therefore, a request carries all
 * tokens that have arrived since the last one, and waits for its turn (parser-time.ts).
 *
 * Some parsers, such as `llama3_json`, make only one step for each chunk, and so lose calls in large ones. That is why the
 * engine finally parses an answer with tools as a whole. If that finds more calls, they complete what the client has.
 */
import { isObject, type JsonObject } from '../text/json.ts';
import { after, type MonoMs, monoMs } from '../time.ts';
import { choicesOf } from './chunks.ts';
import type { Decoder, Piece } from './decoder.ts';
import { Lookup, type Lookups, MS_PER_TOKEN } from './lookups.ts';
import type { ParserTime } from './parser-time.ts';
import { type AnswerRequest, PATHS } from './request.ts';
import { Transcript } from './transcript.ts';

const MIN_PAUSE_MS = 100;

/** What a model's marker looks like, such as `</tool_call>` or `[TOOL_CALLS]`. Only those that are one token count. */
const MARKER = /<[^<>\s]{2,40}>|\[\/?[A-Z_]{2,40}\]/g;
const MAX_MARKERS = 200;

const DIFFERS =
  "vLLM's parser reads its tokens differently the second time. For such parsers, see docs/llm-reference.md#parsers";

/** `checking`: all chunks are parsed. `lost`: they contradict what the client has, so only the whole answer can help. */
type Stage = 'streaming' | 'checking' | 'lost';

export interface DecodedAnswer {
  readonly request: AnswerRequest;
  readonly promptIds: readonly number[];
  /** What the client has. */
  readonly transcript: Transcript;
  readonly lookups: Lookups;
}

export class EngineDecoder implements Decoder {
  isDone = false;
  readonly #answer: DecodedAnswer;
  readonly #time: ParserTime;
  #stage: Stage = 'streaming';
  readonly #parsed = new Transcript();
  /** The engine's `stream_state`. */
  #state: unknown = null;
  #ids: number[] = [];
  /** The parsers have had this many tokens. */
  #sent = 0;
  readonly #markerTexts = new Set<string>();
  #isAfterMarker = false;
  #hasEnded = false;
  #isCutOff = false;
  /** This many characters at the end of the tokens belong to a stop string or follow it. */
  #excess = 0;
  #pending: { readonly lookup: Lookup; readonly isLast: boolean; readonly hasBacklog: boolean } | null = null;
  #nextMs = monoMs(0);
  #durationMs: number | null = null;

  constructor(answer: DecodedAnswer, time: ParserTime) {
    this.#time = time;
    this.#answer = answer;
  }

  add({ ids, text }: Piece): void {
    for (const id of ids) this.#ids.push(id);
    for (const [marker] of text.matchAll(MARKER))
      if (this.#markerTexts.size < MAX_MARKERS) this.#markerTexts.add(marker);
  }

  end(piece: Piece, excess: number, isCutOff: boolean): void {
    this.#isCutOff = isCutOff;
    this.add(piece);
    this.#hasEnded = true;
    this.#excess = excess;
  }

  read(nowMs: MonoMs): readonly JsonObject[] | string {
    this.#time.settle(nowMs);
    const deltas = this.#takeReply(nowMs);
    if (typeof deltas === 'string' || this.#pending !== null || this.isDone) return deltas;
    if (this.#excess > 0) {
      const ids = tokensBeforeStop(this.#answer.lookups, this.#ids, this.#excess, this.#sent);
      if (ids === undefined) return deltas;
      if (ids === null) return 'the engine cannot return the tokens of a text';
      [this.#ids, this.#excess] = [[...ids], 0];
    }
    if (this.#stage !== 'streaming') {
      if (this.#hasEnded) this.#askWhole(nowMs);
    } else if (this.#hasEnded || (this.#sent < this.#ids.length && nowMs >= this.#nextMs)) this.#askNext(nowMs);
    return deltas;
  }

  #takeReply(nowMs: MonoMs): readonly JsonObject[] | string {
    if (this.#pending?.lookup.reply === undefined) return [];
    const { lookup, isLast, hasBacklog } = this.#pending;
    const { transcript, request } = this.#answer;
    this.#pending = null;
    if (this.#stage !== 'streaming') return this.#takeWhole(lookup.reply ?? {});
    if (!isObject(lookup.reply?.chunk)) return 'the engines refuse to parse its tokens';
    for (const { delta } of choicesOf(lookup.reply.chunk)) if (isObject(delta)) this.#parsed.add(delta);
    this.#state = lookup.reply.stream_state;
    this.#durationMs = lookup.durationMs;
    this.#nextMs = after(nowMs, hasBacklog ? 0 : MIN_PAUSE_MS);
    const deltas = transcript.missingFrom(this.#parsed, isLast);
    if (deltas === null && !request.hasTools) return DIFFERS;
    if (deltas === null) this.#stage = 'lost';
    else if (isLast && request.hasTools) this.#stage = 'checking';
    else this.isDone = isLast;
    // Clients take a call as finished when the next one begins.
    const skipsCall = this.#parsed.finishedCalls < Math.max(...[...this.#parsed.calls.keys()].map(Number));
    return deltas === null || this.#stage === 'checking' || (skipsCall && !isLast) ? [] : deltas;
  }

  #takeWhole(reply: JsonObject): readonly JsonObject[] | string {
    const { transcript } = this.#answer;
    const whole = Transcript.ofMessage(choicesOf(reply)[0]?.message);
    this.isDone = true;
    if (this.#stage === 'checking' && this.#parsed.hasCallsOf(whole, this.#isCutOff)) {
      return transcript.missingFrom(this.#parsed, true) ?? DIFFERS;
    }
    // As a whole, a call that is cut off can look complete, and an agent would run it with a part of its arguments.
    if (this.#isCutOff || whole.calls.size === 0) return DIFFERS;
    return transcript.missingFrom(whole.spacedLike(transcript), true) ?? DIFFERS;
  }

  #askNext(nowMs: MonoMs): void {
    const markers = this.#answer.lookups.singleTokensOf(this.#markerTexts);
    // The end of an answer never waits, because an agent cannot go on without it.
    if (markers === undefined || !(this.#hasEnded || this.#time.allows(this, nowMs))) return;
    // What parsers do with the white space and brackets around a marker depends on what arrives together with it. So a
    // marker and the token after it arrive alone, as they usually do in the engine's own stream.
    const waiting = this.#ids.slice(this.#sent);
    const marker = waiting.findIndex((id) => markers.includes(id));
    const ids = waiting.splice(0, this.#isAfterMarker || marker === 0 ? 1 : marker < 0 ? waiting.length : marker);
    this.#sent += ids.length;
    this.#isAfterMarker = marker === 0;
    const isLast = this.#hasEnded && waiting.length === 0;
    this.#ask({ stream: true, stream_state: this.#state, generate_chunk: generated(ids, isLast) }, isLast, nowMs);
  }

  #askWhole(nowMs: MonoMs): void {
    const response = { ...generated(this.#ids, true), prompt_token_ids: this.#answer.promptIds };
    this.#ask({ generate_response: response, prompt_token_ids: undefined }, true, nowMs);
  }

  #ask(fields: JsonObject, isLast: boolean, nowMs: MonoMs): void {
    const { request, promptIds, lookups } = this.#answer;
    const body = { model: request.body.model, chat_request: request.body, prompt_token_ids: promptIds, ...fields };
    const expectedMs = 3 * (this.#durationMs ?? this.#ids.length * MS_PER_TOKEN);
    const lookup = new Lookup(`${PATHS.chat}/derender`, body, true, expectedMs);
    lookup.isRepeated = this.#durationMs !== null;
    this.#pending = { lookup, isLast, hasBacklog: this.#sent < this.#ids.length };
    this.#time.start(this, lookup, nowMs);
    lookups.unsent.push(lookup);
  }
}

const generated = (ids: readonly number[], isLast: boolean): JsonObject => ({
  request_id: 'relay',
  choices: [{ index: 0, token_ids: ids, finish_reason: isLast ? 'stop' : null }],
});

/**
 * The endpoint of the parsers knows no stop strings, so it must get only the tokens before one. They keep their IDs,
 * because the text of an answer can lack its special tokens, as with gpt-oss. Only a token in which the stop string
 * starts is replaced.
 *
 * Returns undefined while a lookup is open, and null if one has failed.
 * @param excess how many characters at the end belong to the stop string or follow it
 * @param sure this many tokens are known to precede it
 */
export function tokensBeforeStop(
  lookups: Lookups,
  ids: readonly number[],
  excess: number,
  sure: number,
): readonly number[] | null | undefined {
  const whole = lookups.textOf(ids, ids.length, true);
  if (typeof whole !== 'string') return whole;
  const wanted = whole.slice(0, -excess);
  for (let count = ids.length - 1; count >= sure; count--) {
    const text = count === 0 ? '' : lookups.textOf(ids, count, true);
    if (typeof text !== 'string') return text;
    if (!wanted.startsWith(text)) continue;
    const kept = ids.slice(0, count);
    if (text === wanted) return kept;
    // Some tokenizers put a space before each text. So the rest follows a special character, whose tokens are dropped.
    const [lead, rest] = [lookups.tokensOf('lead', LEAD), lookups.tokensOf('rest', LEAD + wanted.slice(text.length))];
    return lead && rest && [...kept, ...rest.slice(lead.length)];
  }
  return ids.slice(0, sure);
}

/** No vocabulary is likely to join this character of private use with the next one. */
const LEAD = '\u{10FFFD}';
