/** Finds which of many names a text contains, in one pass over the text. A search for each name would be quadratic. */

/** Matches a whole word or any other character. A name can end only after such a piece. */
const PIECE = /\w+|\W/y;

/**
 * Returns a function that finds which of the names a text contains.
 * @param before a pattern without width that must match before a name
 * @param forbidden the characters that must not follow a name
 */
export function nameFinder(
  names: ReadonlySet<string>,
  before: string,
  forbidden: RegExp,
): (text: string) => Set<string> {
  const prefixes = new Set<string>();
  for (const name of names) {
    for (let end = 0; end < name.length;) {
      end = endOfPiece(name, end);
      prefixes.add(name.slice(0, end));
    }
  }
  const initials = new Set([...names].map((name) => `\\u${name.charCodeAt(0).toString(16).padStart(4, '0')}`));
  const starts = new RegExp(`[${[...initials].join('')}](?<=${before}[^])`, 'g');
  return (text) => {
    const found = new Set<string>();
    for (const { index } of text.matchAll(starts)) {
      for (let end = index; end < text.length;) {
        end = endOfPiece(text, end);
        const candidate = text.slice(index, end);
        if (!prefixes.has(candidate)) break;
        if (names.has(candidate) && !forbidden.test(text.charAt(end))) found.add(candidate);
      }
    }
    return found;
  };
}

function endOfPiece(text: string, start: number): number {
  PIECE.lastIndex = start;
  PIECE.test(text);
  return PIECE.lastIndex;
}
