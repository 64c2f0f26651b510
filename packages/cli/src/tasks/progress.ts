/** Shows the progress of uploads, downloads, and other steps that can take long. */
import { countText, showBytes, showPercent } from '@synkti/core/text/format';
import { writeError, writeOver } from '../terminal.ts';

const BAR_WIDTH = 30;
const MIN_BAR_WIDTH = 10;
/** The times between two updates in a terminal, and between two lines in a log. */
const REDRAW_MS = 100;
const LINE_MS = 10_000;

/** Some terminals report a width of 0. */
const terminalWidth = (): number => (process.stderr.columns > 0 ? process.stderr.columns : 80);

/**
 * `Uploading . [######------------------------]  20%  12 MiB of 60 MiB`. It is shorter than `width`, because a terminal
 * cannot redraw a line that wraps.
 */
export function progressText(label: string, bytes: number, total: number, width = terminalWidth()): string {
  const share = total === 0 ? 1 : Math.min(1, bytes / total);
  const numbers = `${showPercent(share).padStart(4)}  ${showBytes(bytes)} of ${showBytes(total)}`;
  // The room for the numbers is constant, so that the bar keeps its length.
  const room = width - ' [] 100%  1023 MiB of 1023 MiB '.length;
  const most = Math.max(4, room - MIN_BAR_WIDTH);
  const name = label.length > most ? `${label.slice(0, most - 3)}...` : label;
  const length = Math.max(0, Math.min(BAR_WIDTH, room - name.length));
  return `${name} [${'#'.repeat(Math.floor(share * length)).padEnd(length, '-')}] ${numbers}`;
}

export interface Progress {
  update(bytes: number, total: number): void;
  /** Removes the bar from a terminal. */
  clear(): void;
}

/** Draws a bar on stderr. Without a terminal, it prints a line from time to time. */
export function startProgress(label: string, textOf = progressText): Progress {
  const isTerminal = process.stderr.isTTY === true;
  let dueMs = performance.now() + (isTerminal ? 0 : LINE_MS);
  return {
    update(bytes, total) {
      if (performance.now() < dueMs) return;
      dueMs = performance.now() + (isTerminal ? REDRAW_MS : LINE_MS);
      if (isTerminal) writeOver(textOf(label, bytes, total));
      else writeError(`${textOf(label, bytes, total)}\n`);
    },
    clear() {
      if (isTerminal) writeOver('');
    },
  };
}

/** Fewer items than this take no time worth showing. */
const MANY = 100;

/** Shows a count in the same way, such as `Canceling: 1200 of 5000 tasks`. */
export function startCount(label: string, noun = 'task'): Progress {
  const { update, clear } = startProgress(label, (_, done, total) => `${label}: ${done} of ${countText(total, noun)}`);
  let isShown = false;
  return {
    update(done, total) {
      isShown = total > MANY;
      if (isShown) update(done, total);
    },
    clear: () => (isShown ? clear() : undefined),
  };
}

export const RESERVED_TEXT =
  'Waiting for another command that has reserved these IDs. If it has died, its\nreservation ends within 30 seconds.\n';
