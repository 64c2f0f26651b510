/**
 * A streamed answer that no other engine can continue. The client gets the engine's events as they are. Those before the
 * first text wait, so that another engine can still start the answer. A stream that lacks its end is an error, because
 * clients would take its text for the whole answer.
 */
import type { JsonObject } from '../text/json.ts';
import {
  type Answer,
  type ChunkResult,
  type Ending,
  type NextRequest,
  NO_USAGE,
  NOTHING,
  refused,
  Source,
} from './answer.ts';
import { ABORTED, choicesOf, eventOf, hasContent, textOf } from './chunks.ts';
import { MAX_CONTEXT_REFUSALS } from './context.ts';
import { type AnswerRequest, PATHS } from './request.ts';

/** The events of the Responses and Messages APIs that only announce content. */
const OPENING_TYPES: ReadonlySet<unknown> = new Set([
  'response.created',
  'response.queued',
  'response.in_progress',
  'response.output_item.added',
  'response.content_part.added',
  'response.reasoning_part.added',
  'message_start',
  'content_block_start',
  'ping',
]);
const END_TYPES: ReadonlySet<unknown> = new Set(['response.completed', 'response.incomplete', 'message_stop']);

export class PassedAnswer implements Answer {
  readonly request: AnswerRequest;
  state: Answer['state'] = 'running';
  hasText = false;
  readonly tokens = 0;
  readonly continuations = 0;
  readonly unsent = [];
  /** Number of choices without an end. */
  #openChoices: number;
  #lacksUsage: boolean;
  #hasDone = false;
  #hasStopReason = false;
  /** Whether the chunks are those of the completions APIs, whose streams end with `[DONE]`. */
  #hasChoices = false;
  #sequenceNumber = -1;
  #contextRefusals = 0;

  constructor(request: AnswerRequest) {
    const { n, prompt } = request.body;
    // A request can have several prompts, and several answers to each.
    const prompts = Array.isArray(prompt) && typeof prompt[0] !== 'number' ? prompt.length : 1;
    this.request = request;
    this.#openChoices = (typeof n === 'number' ? n : 1) * prompts;
    this.#lacksUsage = request.wantsUsage;
  }

  next(): NextRequest {
    const { api, text, obstacle } = this.request;
    if (this.hasText) return refused(`the request uses ${obstacle}`);
    return { type: 'request', path: PATHS[api], body: text, source: new Source(null) };
  }

  handleChunk(source: Source, chunk: JsonObject, event: string): ChunkResult {
    const isTyped = !Array.isArray(chunk.choices);
    const choices = choicesOf(chunk);
    const isOpening = isTyped ? OPENING_TYPES.has(chunk.type) || chunk.type === undefined : !choices.some(hasContent);
    // vLLM ends a message that it has aborted like any other, but without a reason.
    if (chunk.type === 'message_delta') this.#hasStopReason ||= textOf(Object(chunk.delta).stop_reason) !== '';
    if (chunk.type === 'message_stop' && !this.#hasStopReason) return ABORTED;
    if (!this.hasText && isOpening) {
      source.opening += event;
      return NOTHING;
    }
    this.hasText = true;
    this.#hasChoices ||= !isTyped;
    if (typeof chunk.sequence_number === 'number') this.#sequenceNumber = chunk.sequence_number;
    this.#openChoices -= choices.filter((choice) => typeof choice.finish_reason === 'string').length;
    if (this.#openChoices <= 0 || END_TYPES.has(chunk.type)) {
      this.state = 'ended';
      if (isTyped || (chunk.usage ?? null) !== null) this.#lacksUsage = false;
    }
    return { type: 'taken', hasText: true, events: source.release(event) };
  }

  handleDone(): boolean {
    this.#hasDone = this.state !== 'running';
    return this.#hasDone;
  }

  handleShortContext(): boolean {
    return ++this.#contextRefusals < MAX_CONTEXT_REFUSALS;
  }

  read(): string {
    return '';
  }

  end(): Ending {
    if (this.#lacksUsage && !this.#hasDone) return NO_USAGE;
    return { type: 'end', events: this.#hasDone || this.#hasChoices ? 'data: [DONE]\n\n' : '', response: null };
  }

  errorEvent(error: JsonObject): string {
    if (this.request.api === 'messages') return `event: error\n${eventOf(error)}`;
    if (this.request.api !== 'responses') return eventOf(error);
    // The API has the fields of this event at its top level. OpenAI's clients raise an exception only for `error`.
    const { code = null, message } = Object(error.error ?? error);
    const fields = { type: 'error', code, message, param: null, sequence_number: this.#sequenceNumber + 1 };
    return `event: error\n${eventOf({ ...fields, ...error })}`;
  }
}
