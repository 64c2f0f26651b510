/**
 * Writes all text of the command line. Logs, tags, and messages come from outside. Control characters in them could clear
 * the screen, overwrite text, or simulate input, so this file removes them.
 */

import { once } from 'node:events';
import { fstatSync } from 'node:fs';
import { completeCommandLines, type Selection } from '@synkti/client/terminal';
import { visible } from '@synkti/core/text/printable';

let selection: Selection = {};

/** The number of lines on the screen of stderr, and how many it had after each note. */
let lines = 0;
const linesAfter = new Map<string, number>();
const DEFAULT_ROWS = 24;

/** Starts a command, and sets the flags that {@link writeError} adds to suggested commands. */
export function keepFlags(flags: Selection): void {
  selection = flags;
  linesAfter.clear();
}

function countLines(chunk: string | Uint8Array): void {
  const bytes = Buffer.from(chunk);
  for (let at = bytes.indexOf('\n'); at >= 0; at = bytes.indexOf('\n', at + 1)) lines++;
}

/**
 * Tells where stdout goes. `stderr` is the same place, such as a terminal. `log` is a pipe beside another one for stderr, which
 * usually end in one log, as in CI. `pipeline` is any other pipe, so a program reads it. `other` is a device such as /dev/null.
 */
export function stdoutPlace(): 'stderr' | 'file' | 'log' | 'pipeline' | 'other' {
  const [stdout, stderr] = [fstatSync(1), fstatSync(2)];
  if (stdout.dev === stderr.dev && stdout.ino === stderr.ino) return 'stderr';
  const [isPipe, isErrorPipe] = [stdout, stderr].map((one) => one.isFIFO() || one.isSocket());
  if (isPipe) return isErrorPipe ? 'log' : 'pipeline';
  return stdout.isFile() ? 'file' : 'other';
}

/** Remembers that a note has just been printed. */
export const markShown = (note: string): void => void linesAfter.set(note, lines);
export const wasShown = (note: string): boolean => linesAfter.has(note);

/** True if a note was printed, and at most a screen of output has followed it. */
export const isInSight = (note: string): boolean =>
  lines - (linesAfter.get(note) ?? Number.NEGATIVE_INFINITY) <=
  (process.stderr.rows > 0 ? process.stderr.rows : DEFAULT_ROWS);

/** Writes to stdout. That can be a log or JSON, so the caller completes any command with `session.suggest`. */
export const writeOut = (text: string): void => void process.stdout.write(visible(text));

/** Writes to stderr. A command on a line of its own gets the flags that select the cluster. */
export function writeError(text: string): void {
  countLines(text);
  process.stderr.write(visible(completeCommandLines(text, selection)));
}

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
  const isShared = stream === process.stderr || ['stderr', 'log'].includes(stdoutPlace());
  return async (chunk) => {
    if (isShared) countLines(chunk);
    if (isClosed || stream.write(chunk)) return;
    await once(stream, 'drain').catch(() => {
      isClosed = true;
      onClose();
    });
  };
}

/** Adds a line at the bottom of the terminal, which each other output removes. */
export function withStatusLine() {
  let shown = '';
  const showStatus = (line: string): void => {
    // A line that wraps could not be removed.
    if (line !== shown) writeOver(line.slice(0, (process.stderr.columns > 0 ? process.stderr.columns : 80) - 1));
    shown = line;
  };
  const clearing =
    <Text, T>(print: (text: Text) => T) =>
    (text: Text): T => {
      showStatus('');
      return print(text);
    };
  return { showStatus, clearing, say: clearing(writeError) };
}
