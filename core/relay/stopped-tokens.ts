/**
 * The endpoint of the parsers knows no stop strings, so it must get only the tokens before one. They keep their IDs,
 * because the text of an answer can lack its special tokens, as with gpt-oss. Only a token in which the stop string
 * starts is replaced.
 */
import type { Lookups } from './lookups.ts';

/**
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
