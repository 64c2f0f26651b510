/** Keeps from a pipe the bytes that a restarted program prints again. The pipe gets everything else, as soon as it differs. */
import { MIB } from '@synkti/core/units';

/** A longer output is not remembered, so all of its repetition passes. */
const MAX_REMEMBERED = 256 * MIB;

export class RepeatedOutput {
  readonly #write: (bytes: Uint8Array) => Promise<void>;
  /** What the pipe has got, as Latin-1. */
  #printed = '';
  /** What the current execution has printed, while all of it can be a repetition. Otherwise, this is null. */
  #held: string | null = null;
  /** Where in the printed output the repetition starts, once that is known. */
  #start: number | null = null;

  constructor(write: (bytes: Uint8Array) => Promise<void>) {
    this.#write = write;
  }

  /** @param mayResume is true if the next execution can start in the middle, so that it repeats only the last lines */
  onRestart(mayResume: boolean): void {
    const isKnown = this.#printed !== '' && this.#printed.length <= MAX_REMEMBERED;
    // One line alone can be what the program prints in each step.
    const hasLines = this.#printed.trimEnd().includes('\n');
    this.#held = isKnown && (hasLines || !mayResume) ? '' : null;
    this.#start = mayResume ? null : 0;
  }

  readonly write = async (chunk: string | Uint8Array): Promise<void> => {
    const text = Buffer.from(chunk).toString('latin1');
    if (this.#held === null) return this.#pass(text);
    const checked = this.#start === null ? 0 : this.#held.length;
    this.#held += text;
    if (this.#start === null) {
      const [lines, line] = [`\n${this.#printed}`, `\n${/^[^\n]*\n?/.exec(this.#held)?.[0]}`];
      const at = lines.indexOf(line);
      if (at >= 0 && (line === '\n' || !line.endsWith('\n'))) return;
      // Only a line that has occurred once tells where the program has resumed.
      if (at < 0 || at !== lines.lastIndexOf(line)) return this.flush();
      this.#start = at;
    }
    const fresh = checked === 0 ? this.#held : text;
    const expected = this.#printed.slice(this.#start + checked, this.#start + checked + fresh.length);
    if (!fresh.startsWith(expected)) return this.flush();
    if (this.#start + this.#held.length < this.#printed.length) return;
    this.#held = null;
    await this.#pass(fresh.slice(expected.length));
  };

  /** Passes on what has turned out to be no exact repetition. Call it at the end too. */
  async flush(): Promise<void> {
    const held = this.#held ?? '';
    this.#held = null;
    await this.#pass(held);
  }

  async #pass(text: string): Promise<void> {
    if (text === '') return;
    if (this.#printed.length <= MAX_REMEMBERED) this.#printed += text;
    await this.#write(Buffer.from(text, 'latin1'));
  }
}
