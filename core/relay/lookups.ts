/** Short requests to any engine, which a continuation needs beside its stream. Each has an endpoint of vLLM. */
import { isObject, type JsonObject } from '../text/json.ts';
import { type MonoMs, monoMs } from '../time.ts';
import { choicesOf } from './chunks.ts';
import { type AnswerRequest, PATHS } from './request.ts';

/** The least time after which the host sends a copy of a lookup, because the load balancer can pick a failed engine. */
export const LOOKUP_MS = 250;
/** A generous estimate of the time that an engine needs to convert a token. */
export const MS_PER_TOKEN = 0.1;

/** An incomplete character has at most three tokens, and the complete one before it at most four. */
export const ENOUGH_TOKENS = 8;

export class Lookup {
  readonly path: string;
  /** Null: the method is GET. */
  readonly body: JsonObject | null;
  /** The answer cannot continue without the reply. So if one engine refuses, the host asks others: they can differ. */
  readonly isRequired: boolean;
  /** The answer sends many of these, so they get a copy only after a delay. */
  isRepeated = false;
  /**
   * How many further rounds of tries follow a refusal, if another engine is likely to reply. Where few engines have a
   * long context, one round often misses them.
   */
  roundsLeft = 8;
  expectedMs: number;
  dueMs: MonoMs = monoMs(0);
  /** Undefined until an engine has replied. Null: the engines refuse the request. */
  reply: JsonObject | null | undefined;
  /** How long the engine that replied needed. */
  durationMs = 0;
  /** How many copies the engines were working on. */
  copies = 1;

  constructor(path: string, body: JsonObject | null, isRequired: boolean, expectedMs: number) {
    this.path = path;
    this.body = body;
    this.isRequired = isRequired;
    this.expectedMs = Math.max(LOOKUP_MS, expectedMs);
  }
}

/** What the chat API makes of a request. */
export interface Rendering {
  /** vLLM's `structured_outputs`, or null if no grammar constrains the answer. */
  readonly grammar: JsonObject | null;
  readonly hasReasoningParser: boolean;
  /** Whether the text keeps its special tokens, which parsers request. */
  readonly keepsSpecialTokens: boolean;
  /** Sampling parameters that a continuation must repeat. */
  readonly settings: JsonObject;
}

/** The tokens around the reasoning of a model. */
export interface Markers {
  readonly start: number;
  readonly end: number;
}

/** Models write the start of their reasoning like its end without the slash, such as `<think>` or `[THINK]`. */
export const reasoningStartOf = (reasoningEnd: string): string => reasoningEnd.replace('/', '');

/**
 * The lookups of one answer. A method requests its fact when it is first called. It returns undefined until the reply has
 * arrived, and null if the engines do not provide the fact.
 */
export class Lookups {
  /** The session sends these. */
  readonly unsent: Lookup[] = [];
  readonly #request: AnswerRequest;
  readonly #reasoningEnd: string;
  /** The newest lookup of each kind, and what it was about. */
  readonly #newest = new Map<string, { readonly subject: unknown; readonly lookup: Lookup }>();

  constructor(request: AnswerRequest, reasoningEnd: string) {
    this.#request = request;
    this.#reasoningEnd = reasoningEnd;
  }

  /** The context length of one of the engines. */
  contextLength(): number | null | undefined {
    const reply = this.#replyTo('models', null, () => new Lookup('/v1/models', null, false, 0));
    return reply && contextLengthIn(reply, this.#request.body.model);
  }

  /** `--enable-scale-out` adds this endpoint together with that of the parsers. */
  rendering(promptTokens: number): Rendering | null | undefined {
    const { api, body, hasTools } = this.#request;
    if (api !== 'chat') return null;
    const reply = this.#replyTo('render', null, () => {
      // An engine with a shorter context would refuse the client's limit.
      const short = { ...body, max_tokens: 1, max_completion_tokens: undefined, min_tokens: undefined };
      return new Lookup(`${PATHS.chat}/render`, short, hasTools, promptTokens * MS_PER_TOKEN * 0.1);
    });
    if (!reply) return reply;
    if (!isObject(reply.sampling_params)) return null;
    const { structured_outputs, skip_special_tokens, spaces_between_special_tokens, stop_token_ids } =
      reply.sampling_params;
    const settings = Object.entries({ skip_special_tokens, spaces_between_special_tokens, stop_token_ids });
    return {
      grammar: isObject(structured_outputs) ? structured_outputs : null,
      hasReasoningParser: isObject(reply.reasoning_parser_kwargs),
      keepsSpecialTokens: skip_special_tokens === false,
      settings: Object.fromEntries(settings.filter(([, value]) => value !== undefined)),
    };
  }

  /**
   * The text of the first tokens of the answer, with special tokens.
   * @param isNeeded the text is worth a request that occupies an engine
   */
  textOf(answerIds: readonly number[], count: number, isNeeded: boolean): string | null | undefined {
    const { model } = this.#request.body;
    const tokens = answerIds.slice(0, count);
    // Only the newest tokens of an answer can be generated again.
    const subject = `${count} ${tokens.slice(-ENOUGH_TOKENS)}`;
    const ask = (path: string, body: JsonObject): JsonObject | null | undefined =>
      this.#replyTo(`${path} ${answerIds.length - count}`, subject, () => {
        return new Lookup(path, { model, ...body }, path === PATHS.completion, count * MS_PER_TOKEN * 0.1);
      });
    let reply = ask('/detokenize', { tokens });
    // A public load balancer forwards only the paths below /v1/.
    if (reply === null && isNeeded) reply = ask(PATHS.completion, { prompt: tokens, echo: true, max_tokens: 0 });
    if (!reply) return reply;
    const text = reply.prompt ?? reply.text ?? choicesOf(reply)[0]?.text;
    return typeof text === 'string' ? text : null;
  }

  /** @param purpose tells apart the texts whose tokens are needed at the same time */
  tokensOf(purpose: string, prompt: string): readonly number[] | null | undefined {
    const body = { model: this.#request.body.model, prompt, add_special_tokens: false };
    const reply = this.#replyTo(purpose, prompt, () => new Lookup('/tokenize', body, false, 0));
    return reply && (Array.isArray(reply.tokens) ? reply.tokens : null);
  }

  /** Returns the IDs of those texts that are a single token. */
  singleTokensOf(texts: ReadonlySet<string>): readonly number[] | undefined {
    if (texts.size === 0) return [];
    const prompt = [...texts].join('\n');
    const body = { model: this.#request.body.model, prompt, add_special_tokens: false, return_token_strs: true };
    const reply = this.#replyTo('single', prompt, () => new Lookup('/tokenize', body, false, 0));
    if (reply === undefined) return undefined;
    const { tokens, token_strs: names } = reply ?? {};
    return Array.isArray(tokens) && Array.isArray(names) ? tokens.filter((_, index) => texts.has(names[index])) : [];
  }

  /** Null also if the model has no single tokens for them. */
  markers(): Markers | null | undefined {
    const tokens = this.tokensOf('markers', reasoningStartOf(this.#reasoningEnd) + this.#reasoningEnd);
    if (!tokens) return tokens;
    const [start, end] = tokens;
    return tokens.length === 2 && start !== undefined && end !== undefined ? { start, end } : null;
  }

  #replyTo(kind: string, subject: unknown, create: () => Lookup): JsonObject | null | undefined {
    const known = this.#newest.get(kind);
    if (known !== undefined && known.subject === subject) return known.lookup.reply;
    const lookup = create();
    this.#newest.set(kind, { subject, lookup });
    this.unsent.push(lookup);
    return undefined;
  }
}

/** Reads a list of models. Only vLLM reports their context length. A LoRA adapter has that of its base model. */
export function contextLengthIn({ data }: JsonObject, model: unknown): number | null {
  const models = Array.isArray(data) ? data.filter(isObject).filter(({ parent }) => !parent) : [];
  const length = (models.find(({ id }) => id === model) ?? models[0])?.max_model_len;
  return typeof length === 'number' ? length : null;
}
