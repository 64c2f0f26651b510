import { setImmediate as microtasksDone } from 'node:timers/promises';

interface Item {
  readonly atMs: number;
  readonly order: number;
  readonly run: () => void;
}

const isBefore = (a: Item, b: Item): boolean => a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);

/** Virtual time: runs events in order of time. Events of the same time run in the order in which they were added. */
export class EventQueue {
  nowMs = 0;
  steps = 0;
  readonly #heap: Item[] = [];
  #order = 0;
  #hasContinuations = false;
  #failure: { readonly error: unknown } | null = null;

  at(atMs: number, run: () => void): void {
    const heap = this.#heap;
    const item = { atMs: Math.max(this.nowMs, Math.round(atMs)), order: this.#order++, run };
    let i = heap.length;
    for (let parent = (i - 1) >> 1; i > 0 && isBefore(item, heap[parent] as Item); parent = (i - 1) >> 1) {
      heap[i] = heap[parent] as Item;
      i = parent;
    }
    heap[i] = item;
  }

  after(delayMs: number, run: () => void): void {
    this.at(this.nowMs + delayMs, run);
  }

  every(intervalMs: number, run: () => void): void {
    const again = (): void => {
      run();
      this.after(intervalMs, again);
    };
    this.after(intervalMs, again);
  }

  /** Lets asynchronous code wait for an event. No virtual time passes until that code waits again. */
  promise<T>(start: (resolve: (value: T) => void) => void): Promise<T> {
    return new Promise((resolve) =>
      start((value) => {
        this.#hasContinuations = true;
        resolve(value);
      }),
    );
  }

  sleep(ms: number): Promise<void> {
    return this.promise((resolve) => this.after(ms, () => resolve()));
  }

  /** Runs asynchronous code beside the events. If it fails, so does `runUntil`. */
  spawn(work: Promise<unknown>): void {
    this.#hasContinuations = true;
    work.catch((error: unknown) => {
      this.#failure ??= { error };
    });
  }

  /** Runs all events up to `untilMs`, and sets the time to it. */
  async runUntil(untilMs: number): Promise<void> {
    while (!this.#runEvents(untilMs)) {
      this.#hasContinuations = false;
      await microtasksDone();
      if (this.#failure !== null) throw this.#failure.error;
    }
    this.nowMs = Math.max(this.nowMs, untilMs);
  }

  /** Returns false if asynchronous code must run first. */
  #runEvents(untilMs: number): boolean {
    while (!this.#hasContinuations) {
      const item = this.#heap[0];
      if (item === undefined || item.atMs > untilMs) return true;
      this.#removeFirst();
      this.nowMs = item.atMs;
      this.steps++;
      item.run();
    }
    return false;
  }

  #removeFirst(): void {
    const heap = this.#heap;
    const last = heap.pop() as Item;
    if (heap.length === 0) return;
    let i = 0;
    for (let child = 1; child < heap.length; child = 2 * i + 1) {
      if (child + 1 < heap.length && isBefore(heap[child + 1] as Item, heap[child] as Item)) child++;
      if (!isBefore(heap[child] as Item, last)) break;
      heap[i] = heap[child] as Item;
      i = child;
    }
    heap[i] = last;
  }
}
