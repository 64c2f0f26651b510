/**
 * Recognizes the turns of a conversation. Its key covers the model, the `prompt_cache_key`, and its opening: all messages
 * before the first answer. A prefix of fixed length would be the same for all conversations of an agent.
 *
 * The prompt of a text completion does not show where its opening ends. It continues the longest earlier prompt with
 * which it begins, and takes that prompt's place.
 */
import { isObject, type JsonObject } from '../../text/json.js';
import { textOf } from '../chunks.js';
import type { AnswerRequest } from '../request.js';

export interface Conversation {
  readonly key: string;
  /** The key of the turn before. It differs only for text completions. */
  readonly previousKey: string;
  /** The characters of the request stand in for its tokens, which only an engine can count. */
  readonly size: number;
}

/** Continues a checksum. The host provides a native one, because a request can have megabytes. */
export type Checksum = (text: string, before: number) => number;

/** Earlier prompts are indexed by the checksum of their whole blocks of this many characters. */
const BLOCK = 2_048;
/** Only this many of the newest lengths are tried after a common prefix. To miss an older one costs less than a block. */
const MAX_RESTS = 200;

export class Conversations {
  readonly #checksum: Checksum;
  /** By the checksum of whole blocks: the lengths of the rests that have followed them, and in how many prompts. */
  readonly #rests = new Map<number, Map<number, number>>();

  constructor(checksum: Checksum) {
    this.#checksum = checksum;
  }

  of(
    { api, body, text }: Pick<AnswerRequest, 'api' | 'body' | 'text'>,
    isKnown: (key: string) => boolean,
  ): Conversation {
    const start = this.#checksum(JSON.stringify([body.model, body.prompt_cache_key, body.cache_salt]), 0);
    if (api === 'completion') return { ...this.#keysOf(promptText(body.prompt), start, isKnown), size: text.length };
    const key = String(openingOf(body).reduce((sum, part) => this.#checksum(part, sum), start));
    return { key, previousKey: key, size: text.length };
  }

  /** Call it with 1 when a key becomes known, and with -1 when it is forgotten. */
  count(key: string, change: 1 | -1): void {
    const [, blocks, length] = key.split(' ').map(Number);
    if (blocks === undefined || length === undefined) return;
    const rests = this.#rests.get(blocks) ?? new Map<number, number>();
    const count = (rests.get(length) ?? 0) + change;
    rests.delete(length);
    if (count > 0) rests.set(length, count);
    if (rests.size > 0) this.#rests.set(blocks, rests);
    else this.#rests.delete(blocks);
  }

  #keysOf(prompt: string, start: number, isKnown: (key: string) => boolean): Omit<Conversation, 'size'> {
    const sums = [start];
    for (let end = BLOCK; end <= prompt.length; end += BLOCK) {
      sums.push(this.#checksum(prompt.slice(end - BLOCK, end), sums.at(-1) ?? start));
    }
    const keyAt = (block: number, length: number): string => {
      const sum = sums[block] ?? start;
      return `${this.#checksum(prompt.slice(block * BLOCK, block * BLOCK + length), sum)} ${sum} ${length}`;
    };
    const key = keyAt(sums.length - 1, prompt.length % BLOCK);
    for (let block = sums.length - 1; block >= 0; block--) {
      const lengths = [...(this.#rests.get(sums[block] ?? start)?.keys() ?? [])]
        .slice(-MAX_RESTS)
        .sort((a, b) => b - a);
      const length = lengths.find((one) => isKnown(keyAt(block, one)));
      if (length !== undefined) return { key, previousKey: keyAt(block, length) };
    }
    return { key, previousKey: key };
  }
}

/** Each token ID becomes one character. Of several prompts, the first counts. */
function promptText(prompt: unknown): string {
  if (!Array.isArray(prompt)) return textOf(prompt).trimEnd();
  if (!prompt.every((id) => typeof id === 'number')) return promptText(prompt[0]);
  let text = '';
  for (let at = 0; at < prompt.length; at += BLOCK) text += String.fromCharCode(...prompt.slice(at, at + BLOCK));
  return text;
}

const ASKING_ROLES: ReadonlySet<unknown> = new Set(['system', 'developer', 'user']);
/** Some clients of the Messages API begin with such a line, which differs in each turn. vLLM leaves it out of the prompt. */
const BILLING_LINE = 'x-anthropic-billing-header';

function openingOf({ system, instructions, previous_response_id, messages, input }: JsonObject): string[] {
  const contents = [system, instructions, previous_response_id];
  let hasQuestion = false;
  for (const message of listOf(messages ?? input)) {
    const { role, content }: JsonObject = isObject(message) ? message : { role: 'user', content: message };
    // A greeting of the assistant before the first question is no answer.
    if (hasQuestion && !ASKING_ROLES.has(role)) break;
    hasQuestion ||= role === 'user';
    contents.push(content);
  }
  return contents
    .flatMap(listOf)
    .map(partText)
    .filter((text) => text !== '' && !text.startsWith(BILLING_LINE));
}

const listOf = (value: unknown): readonly unknown[] => (Array.isArray(value) ? value : [value]);

/** Between turns, clients move `cache_control` to the newest message, and change a list with one text into that text. */
function partText(part: unknown): string {
  if (!isObject(part)) return textOf(part);
  return typeof part.text === 'string' ? part.text : JSON.stringify({ ...part, cache_control: undefined });
}
