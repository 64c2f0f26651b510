/**
 * The minimum time between two ticks. Without it, a controller whose deadline stays in the past would use a whole core.
 */
const MIN_TICK_DELAY_MS = 2;
const MAX_TICK_DELAY_MS = 60_000;
const FULL_QUEUE_LENGTH = 4_096;

type Tick = { readonly type: 'tick' };

/**
 * Feeds events to a controller one at a time, and sends it a tick when its next deadline arrives. An event that is
 * pushed while another one is being handled waits in a queue, so a controller is never reentered by its own effects.
 */
export class EventLoop<Event> {
  readonly #handle: (event: Event | Tick) => void;
  readonly #msUntilDeadline: () => number;
  readonly #queue: (Event | Tick)[] = [];
  #timer: NodeJS.Timeout | undefined;
  #isHandling = false;
  #isStopped = false;

  constructor(handle: (event: Event | Tick) => void, msUntilDeadline: () => number) {
    this.#handle = handle;
    this.#msUntilDeadline = msUntilDeadline;
  }

  /** A full queue still accepts events, because only the caller knows which ones are safe to drop. */
  get isFull(): boolean {
    return this.#queue.length >= FULL_QUEUE_LENGTH;
  }

  push(event: Event | Tick): void {
    if (this.#isStopped) return;
    this.#queue.push(event);
    // An outer call of `push` is already working through the queue, and will get to this event.
    if (this.#isHandling) return;
    this.#isHandling = true;
    for (let next = this.#queue.shift(); next !== undefined; next = this.#queue.shift()) {
      this.#handle(next);
      if (this.#isStopped) return;
    }
    this.#isHandling = false;
    this.#scheduleTick();
  }

  /** Stops the loop for good. Queued and later events are ignored. */
  stop(): void {
    this.#isStopped = true;
    clearTimeout(this.#timer);
  }

  #scheduleTick(): void {
    clearTimeout(this.#timer);
    const delayMs = Math.min(MAX_TICK_DELAY_MS, Math.max(MIN_TICK_DELAY_MS, this.#msUntilDeadline()));
    this.#timer = setTimeout(() => this.push({ type: 'tick' }), Math.ceil(delayMs));
  }
}
