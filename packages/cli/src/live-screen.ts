/** Redraws a screen like `watch`. It uses the terminal's alternate screen, so that nothing scrolls. */
import { visible } from '@synkti/core/text/printable';

const ENTER = '\u001b[?1049h\u001b[?25l';
const LEAVE = '\u001b[?25h\u001b[?1049l';
const HOME = '\u001b[H';
const CLEAR_LINE = '\u001b[K';
const CLEAR_BELOW = '\u001b[J';

interface Live {
  draw(text: string): void;
  /** Returns to the normal screen and leaves the last output there. Idempotent. */
  end(): void;
}

interface Terminal {
  readonly rows?: number;
  write(text: string): unknown;
}

export function liveScreen(terminal: Terminal): Live {
  let last: string | null = null;
  let ended = false;
  return {
    draw(text) {
      if (last === null) terminal.write(ENTER);
      last = visible(text);
      terminal.write(frame(last, terminal.rows ?? 24));
    },
    end() {
      if (ended || last === null) return;
      ended = true;
      terminal.write(`${LEAVE}${last.trimEnd()}\n`);
    },
  };
}

/** Draws one screen. If lines do not fit, the last line shows their number. */
export function frame(text: string, rows: number): string {
  const lines = text.trimEnd().split('\n');
  const room = Math.max(2, rows - 1);
  const fits = lines.length <= room;
  const shown = fits ? lines : [...lines.slice(0, room - 1), `(${lines.length - room + 1} more lines)`];
  return `${HOME}${shown.map((line) => `${line}${CLEAR_LINE}\n`).join('')}${CLEAR_BELOW}`;
}
