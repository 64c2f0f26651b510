/**
 * Writes all text of the command line. Logs, tags, and messages come from outside. Control characters in them could clear
 * the screen, overwrite text, or simulate input, so this file removes them.
 */
import { once } from 'node:events';
import { visible } from '../../core/text/printable.js';

/** Writes to stdout. */
export const writeOut = (text: string): void => void process.stdout.write(visible(text));

/** Writes to stderr. */
export const writeError = (text: string): void => void process.stderr.write(visible(text));

/** Replaces the last line of stderr. An empty text removes it. */
export const writeOver = (text: string): void => void process.stderr.write(`\r\u001b[K${visible(text)}`);

/** Writes unchanged data to stdout at the speed of the reader. Use it for files and programs, not for a terminal. */
export async function writeWhole(chunk: string | Uint8Array): Promise<void> {
  if (!process.stdout.write(chunk)) await new Promise((resolve) => process.stdout.once('drain', resolve));
}

/** Returns a `writeWhole` for a command that has more to do after its reader has gone, as with `| head`. */
export function writeUntilClosed(
  onClose: () => void,
  stream: NodeJS.WritableStream = process.stdout,
): typeof writeWhole {
  let isClosed = false;
  return async (chunk) => {
    if (isClosed || stream.write(chunk)) return;
    await once(stream, 'drain').catch(() => {
      isClosed = true;
      onClose();
    });
  };
}

/** Adds a line at the bottom of the terminal, which each other output removes. */
export function withStatusLine(write: (text: string) => Promise<void>) {
  let shown = '';
  const showStatus = (line: string): void => {
    // A line that wraps could not be removed.
    if (line !== shown) writeOver(line.slice(0, (process.stderr.columns > 0 ? process.stderr.columns : 80) - 1));
    shown = line;
  };
  const clearing =
    <T>(print: (text: string) => T) =>
    (text: string): T => {
      showStatus('');
      return print(text);
    };
  return { showStatus, write: clearing(write), say: clearing(writeError) };
}
