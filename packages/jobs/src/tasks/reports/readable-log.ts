/** Prepares the log of a task for a terminal. */
import { printable } from '@synkti/core/text/printable';

/**
 * The codes with which progress bars set colors, erase their line, and move between nested bars. Other codes stay visible.
 * `util.stripVTControlCharacters` would silently remove text with them, such as the `m` of `model` after a stray escape.
 */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these codes start with a control character
const DRAWING_CODE = /\u001b\[(?:[\d;]*[mKA]|\?25[lh])/g;

/**
 * Removes the codes of progress bars, and keeps only the last drawing of each line. A bar draws its line again after a
 * carriage return.
 */
export const readableLog = (text: string): string =>
  printable(
    text
      .replace(DRAWING_CODE, '')
      .split('\n')
      .map((line) => line.split('\r').findLast((drawing) => drawing.trim() !== '') ?? line.replaceAll('\r', ''))
      .join('\n'),
  );

/**
 * Returns a function that applies `readableLog` to the successive chunks of a log. A progress bar that continues in the
 * next chunk gets a new line there.
 */
export function readableChunks(): (text: string) => string {
  let isLineOpen = false;
  let hasReturned = false;
  return (chunk) => {
    const text = hasReturned ? `\r${chunk}` : chunk;
    const isRedrawn = isLineOpen && /^[^\n\r]*\r[^\n]*\S/.test(text);
    const shown = `${isRedrawn ? '\n' : ''}${readableLog(text)}`;
    hasReturned = text.endsWith('\r');
    if (shown !== '') isLineOpen = !shown.endsWith('\n');
    return shown;
  };
}
