/** The chunks in the stream of an engine, in the format of the OpenAI API. */
import { isObject, type JsonObject, jsonIn } from '../text/json.ts';

export const textOf = (value: unknown): string => (typeof value === 'string' ? value : '');

/** Returns the fields that are the same in all chunks of an answer. */
export const headOf = ({ id, object, created, model, system_fingerprint }: JsonObject): JsonObject => ({
  id,
  object,
  created,
  model,
  ...(system_fingerprint === undefined ? {} : { system_fingerprint }),
});

/** Whether a choice has more than the role and empty text, for example a tool call or the end. */
export const hasContent = ({ text, delta, finish_reason: reason }: JsonObject): boolean =>
  textOf(reason) !== '' ||
  textOf(text) !== '' ||
  (isObject(delta) && Object.entries(delta).some(([name, value]) => name !== 'role' && !isEmpty(value)));

const isEmpty = (value: unknown): boolean =>
  value === null || value === '' || (Array.isArray(value) && value.length === 0);

/** Returns a chunk or a choice without the token IDs, which only the relay has requested. */
export function withoutIds({ token_ids: _, prompt_token_ids: __, ...rest }: JsonObject): JsonObject {
  if (!Array.isArray(rest.choices)) return rest;
  return { ...rest, choices: rest.choices.map((choice) => (isObject(choice) ? withoutIds(choice) : choice)) };
}

/** Whether vLLM sent this chunk only to report token IDs. A client that does not request them never gets it. */
export const hasOnlyIds = ({ delta, token_ids: ids, finish_reason: reason }: JsonObject): boolean =>
  Array.isArray(ids) && textOf(reason) === '' && isObject(delta) && Object.keys(delta).length === 0;

export const choicesOf = ({ choices }: JsonObject): readonly JsonObject[] =>
  Array.isArray(choices) ? choices.filter(isObject) : [];

/** Returns a server-sent event. */
export const eventOf = (value: JsonObject): string => `data: ${JSON.stringify(value)}\n\n`;

export const namedEvent = (name: string | undefined, data: string): string =>
  `${name === undefined ? '' : `event: ${name}\n`}data: ${data.replaceAll('\n', '\ndata: ')}\n\n`;

/** An error that an engine reported inside its response. */
export interface Failure {
  readonly type: 'failed';
  readonly problem: string;
  /** The HTTP status in the error, if it has one. */
  readonly status?: number;
}

export const ABORTED: Failure = { type: 'failed', problem: 'the engine aborted the answer' };

/** Returns the failure that a chunk reports, in any of the APIs. */
export function failureOf(chunk: JsonObject): Failure | null {
  const failed = chunk.type === 'response.failed' && isObject(chunk.response) ? (chunk.response.error ?? '') : null;
  const error = chunk.error ?? (chunk.type === 'error' ? chunk : failed);
  if (error === null) return isAborted(chunk) ? ABORTED : null;
  // vLLM and llama.cpp put the HTTP status into `code`. The Messages API has only types.
  const { message, code, type }: JsonObject = isObject(error) ? error : { message: error };
  const status = type === 'invalid_request_error' && typeof code !== 'number' ? 400 : code;
  const problem = textOf(message) || 'the engine reported an error';
  return { type: 'failed', problem, ...(typeof status === 'number' ? { status } : {}) };
}

/** Returns the body of an error response in a form that clients recognize inside a stream, or null if it has no words. */
export function errorIn(status: number, body: string): JsonObject | null {
  if (status < 400 || body.trim() === '') return null;
  const value = jsonIn(body);
  const fields = isObject(value) ? value : {};
  if (isObject(fields.error)) return fields;
  const message = textOf(fields.message) || textOf(fields.error) || body;
  return { type: 'error', error: { message, type: 'invalid_request_error', code: status } };
}

/** An engine that stops can end its answers in the regular way, with a part of their text. */
export function isAborted(chunk: JsonObject): boolean {
  const { type, response, choices } = chunk;
  if (Array.isArray(choices)) return choices.some((choice) => isObject(choice) && choice.finish_reason === 'abort');
  if (type === 'message') return textOf(chunk.stop_reason) === '';
  const { status, background } = isObject(response) ? response : chunk;
  return background !== true && status === 'cancelled';
}
