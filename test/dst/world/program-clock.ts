/** The time of one program. */
import type { Below } from './programs.ts';

export class ProgramClock {
  readonly #host: Pick<Below, 'world' | 'after'>;

  constructor(host: Pick<Below, 'world' | 'after'>) {
    this.#host = host;
  }

  get nowMs(): number {
    return this.#host.world.queue.nowMs;
  }

  after(delayMs: number, run: () => void): void {
    this.#host.after(delayMs, run);
  }
}
