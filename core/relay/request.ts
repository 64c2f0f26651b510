/**
 * Parses a client's request for an LLM answer, and builds the requests that the relay sends to the engines.
 *
 * Another engine can continue an answer exactly if it gets the token IDs of the prompt and of the text so far, so the
 * relay asks for token IDs. It changes nothing that affects the text.
 */
import { failure, type Result, success } from '../result.ts';
import { isObject, type JsonObject, jsonIn } from '../text/json.ts';

export type AnswerApi = 'chat' | 'completion' | 'responses' | 'messages';

export const PATHS: Readonly<Record<AnswerApi, string>> = {
  chat: '/v1/chat/completions',
  completion: '/v1/completions',
  responses: '/v1/responses',
  messages: '/v1/messages',
};

export interface AnswerRequest {
  readonly api: AnswerApi;
  readonly body: JsonObject;
  /** The body as the client wrote it. */
  readonly text: string;
  /** The parameter or API that prevents another engine from continuing the answer, or null if there is none. */
  readonly obstacle: string | null;
  /** Whether the request offers tools. Only the engine's parser can find their calls in the tokens of a continuation. */
  readonly hasTools: boolean;
  /** Whether the client wants a stream rather than a single JSON response. */
  readonly streams: boolean;
  /** Whether the client wants token counts at the end of its stream. */
  readonly wantsUsage: boolean;
  readonly stops: readonly string[];
  /** Whether the client wants the stop string to be part of the answer. */
  readonly includesStop: boolean;
  readonly minTokens: number;
  /** The token limit, or null if only the model's context length limits the answer. */
  readonly maxTokens: number | null;
}

/** A continuation repeats these parameters. */
const REPEATED = [
  'model',
  'temperature',
  'top_p',
  'top_k',
  'min_p',
  'repetition_penalty',
  'logit_bias',
  'stop_token_ids',
  'ignore_eos',
  'seed',
  'skip_special_tokens',
  'spaces_between_special_tokens',
  'allowed_token_ids',
  'priority',
  'cache_salt',
  'user',
  'stream_interval',
];

/** A continuation does not need these parameters: the token IDs contain their effect, or the relay applies them. */
const APPLIED = [
  'messages',
  'prompt',
  'add_generation_prompt',
  'continue_final_message',
  'add_special_tokens',
  'documents',
  'chat_template',
  'chat_template_kwargs',
  'reasoning_effort',
  'truncate_prompt_tokens',
  'stream',
  'stream_options',
  'stop',
  'include_stop_str_in_output',
  'max_tokens',
  'max_completion_tokens',
  'min_tokens',
  'request_id',
  'metadata',
  'store',
  'service_tier',
  'safety_identifier',
  'prompt_cache_key',
  // The engine's parser applies these.
  'tools',
  'tool_choice',
  'parallel_tool_calls',
  // This has no effect without `logprobs`.
  'top_logprobs',
];

/** These parameters would prevent a continuation, unless they have their neutral value. */
const NEUTRAL_VALUES: JsonObject = {
  n: 1,
  best_of: 1,
  frequency_penalty: 0,
  presence_penalty: 0,
  length_penalty: 1,
  include_reasoning: true,
};

const OTHER_APIS: Partial<Record<AnswerApi, string>> = { responses: 'the Responses API', messages: 'the Messages API' };

const KNOWN: ReadonlySet<string> = new Set([...REPEATED, ...APPLIED]);

/** The default of `max_tokens` in the completions API. The chat API has no default limit. */
const DEFAULT_COMPLETION_TOKENS = 16;

/** `JSON.stringify` overflows the stack at a few thousand levels of nesting. */
const MAX_DEPTH = 200;

const isDeeperThan = (value: unknown, levels: number): boolean =>
  typeof value === 'object' &&
  value !== null &&
  (levels === 0 || Object.values(value).some((inner) => isDeeperThan(inner, levels - 1)));

/** Returns the request, or an error message for the client. It leaves the validation of parameters to the engine. */
export function parseRequest(api: AnswerApi, text: string): Result<AnswerRequest> {
  const body = jsonIn(text);
  if (body === undefined) return failure('The body of the request is not valid JSON. Correct it.');
  if (!isObject(body)) return failure('The body of the request is not a JSON object. Send an object.');
  if (isDeeperThan(body, MAX_DEPTH)) {
    return failure(`The body of the request is nested more than ${MAX_DEPTH} levels deep. Flatten it.`);
  }
  const options = isObject(body.stream_options) ? body.stream_options : {};
  const limit = body.max_completion_tokens ?? body.max_tokens;
  const request: AnswerRequest = {
    api,
    body,
    text,
    obstacle: OTHER_APIS[api] ?? findObstacle(body),
    hasTools: hasEffect('tools', body.tools ?? null),
    streams: body.stream === true,
    wantsUsage: options.include_usage === true,
    stops: [body.stop].flat().filter((stop) => typeof stop === 'string' && stop !== '') as string[],
    includesStop: body.include_stop_str_in_output === true,
    minTokens: typeof body.min_tokens === 'number' ? body.min_tokens : 0,
    maxTokens: typeof limit === 'number' ? limit : api === 'completion' ? DEFAULT_COMPLETION_TOKENS : null,
  };
  return success(request);
}

/**
 * Returns a parameter that prevents a continuation. Any unknown parameter does, because its effect cannot be predicted.
 */
function findObstacle(body: JsonObject): string | null {
  if (isObject(body.stream_options) && body.stream_options.continuous_usage_stats === true) {
    return 'stream_options.continuous_usage_stats';
  }
  if (hasEffect('tools', body.tools ?? null)) {
    // A client without a stream has nothing until the end, so its request can start again. That gives it the engine's
    // own response, which the parsers build in another way than a stream.
    if (body.stream !== true) return 'tools';
    // A grammar enforces a required call, and vLLM cannot start a grammar in the middle.
    if (body.tool_choice === 'required' || isObject(body.tool_choice)) return 'tool_choice';
  }
  // JavaScript would round a 64-bit seed.
  if (Number.isInteger(body.seed) && !Number.isSafeInteger(body.seed)) return 'seed';
  // A list of prompts has several answers, while a list of token IDs is a single prompt.
  if (Array.isArray(body.prompt) && !body.prompt.every((id) => typeof id === 'number')) return 'prompt';
  // The token IDs of a prompt do not contain its images.
  if (Array.isArray(body.messages) && !body.messages.every(isTextMessage)) return 'messages';
  const found = Object.entries(body).find(([name, value]) => !KNOWN.has(name) && hasEffect(name, value));
  return found?.[0] ?? null;
}

function hasEffect(name: string, value: unknown): boolean {
  if (name in NEUTRAL_VALUES) return value !== null && value !== NEUTRAL_VALUES[name];
  if (name === 'response_format' && isObject(value)) return value.type !== 'text';
  return !(value === null || value === false || (Array.isArray(value) && value.length === 0));
}

const isTextMessage = (message: unknown): boolean =>
  isObject(message) &&
  (!Array.isArray(message.content) || message.content.every((part) => isObject(part) && part.type === 'text'));

/** All other parsers describe their grammar with structural tags. */
export const isOfMistral = ({ grammar }: JsonObject): boolean => typeof grammar === 'string';

/** Names the option for which vLLM constrains the calls of a request that has no obstacle. */
export function grammarCause({ body }: AnswerRequest, grammar: JsonObject): string {
  if (isOfMistral(grammar)) return 'tools with the parser mistral';
  if (Array.isArray(body.tools) && body.tools.some((tool) => tool?.function?.strict === true))
    return 'tools with strict: true';
  return body.parallel_tool_calls === false
    ? 'parallel_tool_calls: false'
    : 'tools with a parser such as glm47, or with --tool-strict-level';
}

/** Returns the body for the first engine. The relay does not change a request that no other engine could continue. */
export function firstBody({ body, text, obstacle, streams }: AnswerRequest): string {
  if (obstacle !== null) return text;
  const added = {
    ...(streams ? {} : { stream: true, stream_options: { include_usage: true } }),
    return_token_ids: true,
  };
  if (Object.keys(body).length === 0 || Object.keys(added).some((name) => name in body)) {
    return JSON.stringify({ ...body, ...added });
  }
  // The schemas of tools become text of the prompt. JavaScript would round their numbers and sort some of their keys.
  return `${text.trimEnd().slice(0, -1)},${JSON.stringify(added).slice(1)}`;
}

/** What a continuation needs to know about the answer so far. */
export interface Progress {
  readonly promptIds: readonly number[];
  readonly answerIds: readonly number[];
  /** How many more tokens the answer may have. */
  readonly maxTokens: number;
  /** The settings that the chat API would add to those of the client. */
  readonly settings: JsonObject;
}

/**
 * Returns the body of a request that continues an answer with the completions API. It has no stop strings, because the
 * engine would miss one that starts before the cut.
 */
export function continuationBody({ body, minTokens, includesStop, stops }: AnswerRequest, progress: Progress): string {
  const { promptIds, answerIds, maxTokens, settings } = progress;
  return JSON.stringify({
    ...Object.fromEntries(REPEATED.map((name) => [name, body[name]])),
    ...settings,
    prompt: [...promptIds, ...answerIds],
    add_special_tokens: false,
    max_tokens: maxTokens,
    ...(minTokens > answerIds.length ? { min_tokens: Math.min(maxTokens, minTokens - answerIds.length) } : {}),
    // This also decides whether the text of a stop token belongs to the answer.
    ...(includesStop ? { include_stop_str_in_output: true } : {}),
    // A longer chunk could have tokens after a stop string, which the answer must not count.
    ...(stops.length > 0 ? { stream_interval: undefined } : {}),
    stream: true,
    return_token_ids: true,
  });
}

/** Returns the error for a request that the engines did not complete, in the format of the API at this path. */
export const interruption = (path: string, message: string): JsonObject =>
  path.startsWith(PATHS.messages)
    ? { type: 'error', error: { type: 'api_error', message, code: 'interrupted' } }
    : { error: { message, type: 'interrupted', code: 'interrupted' } };
