/** Minimum time between two ticks, in ms, so that a controller with a permanent deadline cannot use a whole core. */
const SHORTEST_PAUSE_MS = 2;
const LONGEST_PAUSE_MS = 60_000;
const QUEUE_MAX = 4_096;

type Tick = { readonly type: 'tick' };

/** Passes events to a controller one at a time, also those that its own effects cause, and a tick at its next deadline. */
export class EventLoop<Event> {
  readonly #handle: (event: Event | Tick) => void;
  readonly #untilDeadlineMs: () => number;
  readonly #queue: (Event | Tick)[] = [];
  #timer: NodeJS.Timeout | undefined;
  #isBusy = false;
  #isStopped = false;

  constructor(handle: (event: Event | Tick) => void, untilDeadlineMs: () => number) {
    this.#handle = handle;
    this.#untilDeadlineMs = untilDeadlineMs;
  }

  /** The caller decides which events it drops then. */
  get isFull(): boolean {
    return this.#queue.length >= QUEUE_MAX;
  }

  push(event: Event | Tick): void {
    if (this.#isStopped) return;
    this.#queue.push(event);
    if (this.#isBusy) return;
    this.#isBusy = true;
    for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
      this.#handle(next);
      if (this.#isStopped) return;
    }
    this.#isBusy = false;
    clearTimeout(this.#timer);
    const waitMs = Math.min(LONGEST_PAUSE_MS, Math.max(SHORTEST_PAUSE_MS, this.#untilDeadlineMs()));
    this.#timer = setTimeout(() => this.push({ type: 'tick' }), Math.ceil(waitMs));
  }

  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }
}
