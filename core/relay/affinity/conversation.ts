/**
 * Describes a request by the checksums of its prefixes. They end after each message, and at fixed distances from the start,
 * because a text completion has no messages, and one message can hold both a document and a question about it.
 *
 * The model and the `cache_salt` come first, because an engine separates its cache by them. It ignores `prompt_cache_key`.
 */

import { sumOf } from '../../sum.ts';
import { isObject, type JsonObject } from '../../text/json.ts';
import { textOf } from '../chunks.ts';
import type { AnswerRequest } from '../request.ts';

export interface Prefix {
  /** It has the length beside the checksum, because 32 bits would collide among the prefixes that a relay knows. */
  readonly id: number;
  /** Its share of the request's size. */
  readonly size: number;
}

export interface Conversation {
  /** It identifies the whole prompt. */
  readonly key: string;
  /** The key of the longest known prompt with which this one begins, or else its own. */
  readonly previousKey: string;
  /** The characters of the request stand in for its tokens, which only an engine can count. */
  readonly size: number;
  /** The shortest comes first, and the whole prompt is not among them. */
  readonly prefixes?: readonly Prefix[];
  /** The IDs of the few prefixes by which relays remember this prompt. */
  readonly marks?: readonly number[];
}

/** Continues a checksum. The host provides a fast one, because a request can have megabytes. */
export type Checksum = (text: string, before: number) => number;

const MIN_STEP = 64;
/** The distance between two prefixes grows with their length, so a match is at most this share too short. */
const STEP_SHARE = 1 / 32;
/** The ends of the first messages are remembered, because conversations share their instructions and documents. */
const FIRST_ENDS = 4;
/** Apart from those, only the ends of the last messages can be the end of a recent turn. */
const LAST_ENDS = 64;
export const MAX_MARKS = 32;

export function conversationOf(
  { api, body, text }: Pick<AnswerRequest, 'api' | 'body' | 'text'>,
  checksum: Checksum,
  isKnown: (key: string) => boolean,
): Conversation {
  const parts = api === 'completion' ? [promptText(body.prompt)] : partsOf(body);
  const total = sumOf(parts, (part) => part.length);
  const prefixes: Prefix[] = [];
  const ends: number[] = [];
  let sum = checksum(JSON.stringify([body.model, body.cache_salt]), 0);
  let [length, cut] = [0, MIN_STEP];
  const id = (): number => (length % 2 ** 20) * 2 ** 32 + sum;
  for (const [index, part] of parts.entries()) {
    const [start, end] = [length, length + part.length];
    while (length < end) {
      const next = Math.min(cut, end);
      sum = checksum(part.slice(length - start, next - start), sum);
      length = next;
      const isEnd = length === end && (index < FIRST_ENDS || index >= parts.length - LAST_ENDS);
      if (length < total && isEnd) ends.push(id());
      if (length < total && (isEnd || length === cut))
        prefixes.push({ id: id(), size: (text.length * length) / total });
      if (length === cut) cut += Math.max(MIN_STEP, Math.floor(cut * STEP_SHARE));
    }
  }
  const key = String(id());
  const previousKey = String([...ends, key].findLast((end) => isKnown(String(end))) ?? key);
  return {
    key,
    previousKey,
    size: text.length,
    prefixes,
    marks: marksOf(prefixes, [...ends.slice(0, FIRST_ENDS), id()]),
  };
}

/** Most marks are near the end, where the next turn or another question branches off. */
function marksOf(prefixes: readonly Prefix[], ends: readonly number[]): number[] {
  const marks = new Set(ends);
  for (let back = 1; back <= prefixes.length && marks.size < MAX_MARKS; back = Math.ceil(1.4 * back))
    marks.add(prefixes.at(-back)?.id ?? 0);
  return [...marks];
}

/** A function takes only a limited number of arguments. */
const IDS_PER_CALL = 2_048;

/** Each token ID becomes one character. Of several prompts, the first counts. */
function promptText(prompt: unknown): string {
  if (!Array.isArray(prompt)) return textOf(prompt);
  if (!prompt.every((id) => typeof id === 'number')) return promptText(prompt[0]);
  let text = '';
  for (let at = 0; at < prompt.length; at += IDS_PER_CALL)
    text += String.fromCharCode(...prompt.slice(at, at + IDS_PER_CALL));
  return text;
}

/** Some clients of the Messages API begin with such a line, which differs in each turn. vLLM leaves it out of the prompt. */
const BILLING_LINE = 'x-anthropic-billing-header';

function partsOf({ system, instructions, previous_response_id, messages, input }: JsonObject): string[] {
  const parts: string[] = [];
  const add = (content: unknown): void => {
    for (const part of listOf(content)) {
      const text = partText(part);
      if (text !== '' && !text.startsWith(BILLING_LINE)) parts.push(text);
    }
  };
  for (const content of [system, instructions, previous_response_id]) add(content);
  for (const message of listOf(messages ?? input)) {
    // The calls of the Responses API and their results have no role.
    const { content, tool_calls }: JsonObject = isObject(message) && 'role' in message ? message : { content: message };
    add(content);
    add(tool_calls);
  }
  return parts;
}

const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : [value]);

/** Between turns, clients move `cache_control` to the newest message, and change a list with one text into that text. */
function partText(part: unknown): string {
  if (!isObject(part)) return textOf(part);
  // The results of tools are most of an agent's prompt, and converting them to JSON would take too long.
  const text = part.text ?? part.content ?? part.output;
  return typeof text === 'string' ? text : JSON.stringify({ ...part, cache_control: undefined });
}
