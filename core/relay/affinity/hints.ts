/**
 * What relays tell each other, as JSON in datagrams. Nothing is acknowledged, because a lost hint costs only a cache miss.
 * Hints contain checksums and sizes, and no text of a request. Later releases may add fields.
 */
import { isObject, type JsonObject, jsonIn } from '../../text/json.ts';
import { MAX_MARKS } from './conversation.ts';
import type { Home } from './homes.ts';
import type { NodeList } from './nodes.ts';
import type { Load } from './router.ts';

export interface Hints {
  readonly homes?: readonly Home[];
  /** These requests are on their way to these nodes. */
  readonly sent?: readonly Home[];
  /** These nodes have failed a turn of these conversations. */
  readonly failures?: readonly Home[];
  /** These are all open requests of the sender. */
  readonly loads?: readonly Load[];
  /** With many relays, each reads the target group too rarely to rely on its own list. */
  readonly list?: NodeList & { readonly ageMs: number };
  /** If true, the sender has just started, and asks for the homes of the active conversations. The reply says false. */
  readonly isNew?: boolean;
}

const isCount = (value: unknown): boolean => Number.isSafeInteger(value) && Number(value) >= 0;
const isKey = (value: unknown): boolean => typeof value === 'string' && /^[\d ]{1,40}$/.test(value);
const isNode = (value: unknown): boolean =>
  typeof value === 'string' && /^\d+(\.\d+){3}:\d{1,5}$/.test(value) && URL.canParse(`http://${value}`);
const isHome = ({ key, previousKey, size, node, marks = [], shared }: JsonObject): boolean =>
  isKey(key) &&
  isKey(previousKey) &&
  isCount(size) &&
  isNode(node) &&
  Array.isArray(marks) &&
  marks.length <= MAX_MARKS &&
  marks.every(isCount) &&
  (shared === undefined || (isObject(shared) && isKey(shared.key) && isCount(shared.size)));
const areNodes = (value: unknown): boolean => Array.isArray(value) && value.every(isNode);
const areAll = (value: unknown, isValid: (one: JsonObject) => boolean): boolean =>
  value === undefined || (Array.isArray(value) && value.every((one) => isObject(one) && isValid(one)));

/** A damaged datagram has no hints. */
export function parseHints(text: string): Hints {
  const hints = jsonIn(text);
  if (!isObject(hints)) return {};
  const { homes, sent, failures, loads, list } = hints;
  const isValid =
    areAll(homes, isHome) &&
    areAll(sent, isHome) &&
    areAll(failures, isHome) &&
    areAll(loads, ({ node, open, unread }) => isNode(node) && isCount(open) && isCount(unread)) &&
    (list === undefined || (isObject(list) && areNodes(list.healthy) && areNodes(list.others) && isCount(list.ageMs)));
  return isValid ? hints : {};
}
