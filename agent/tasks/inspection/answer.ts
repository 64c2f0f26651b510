/** Collects the frames of one answer, and uploads them in parts, one at a time. */
import { pause } from '@synkti/aws/pause';
import type { Transfer } from '@synkti/aws/transfer';
import { type Frame, frameLine } from '@synkti/core/tasks/inspection/frames';
import { answerPrefix, MAX_AGE_MS, WINDOW_BYTES } from '@synkti/core/tasks/inspection/protocol';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { withDeadline } from '../bucket/requests.ts';

/**
 * The usual size of a full part. The agent's own process signs a part, so a larger one would hold up its other work.
 */
const PART_BYTES = 4 * MIB;
/** While the node saves or drains, a part has about this size, and the next one follows after a second. */
const BUSY_PART_BYTES = MIB / 4;
const TICK_MS = 50;
/** Each part costs a request, so a small one waits this long after the one before it. */
const MIN_PART_INTERVAL_MS = 300;
const KEEP_ALIVE_MS = 10 * SECOND_MS;

export interface AnswerOptions {
  readonly transfer: Pick<Transfer, 'put'>;
  /** Returns true while the tasks need the disk and the network. */
  readonly isNodeBusy: () => boolean;
}

export class Answer {
  /** How many bytes the client has received. It reports this number with each renewal of its request. */
  receivedBytes = 0;
  readonly #options: AnswerOptions;
  readonly #abortController = new AbortController();
  readonly #frames: Buffer[] = [];
  #waitingBytes = 0;
  #hasEnded = false;
  /** Resolves when the last frame is in the bucket, or nobody waits for it any longer. */
  readonly sent: Promise<void>;

  constructor(id: string, options: AnswerOptions) {
    this.#options = options;
    this.sent = this.#upload(answerPrefix(id));
  }

  get signal(): AbortSignal {
    return this.#abortController.signal;
  }

  abandon(): void {
    this.#abortController.abort();
  }

  /** Queues a frame for the upload. It ignores frames after the one of the type `end`. */
  add(frame: Frame, payload: Uint8Array = Buffer.alloc(0)): void {
    if (this.#hasEnded) return;
    const bytes = Buffer.concat([Buffer.from(frameLine(frame, payload.length)), payload]);
    this.#frames.push(bytes);
    this.#waitingBytes += bytes.length;
    this.#hasEnded = frame.type === 'end';
  }

  /** Resolves when the buffer has room for more frames. @throws if the answer is abandoned */
  async awaitRoom(): Promise<void> {
    while (this.#waitingBytes >= PART_BYTES && !this.signal.aborted) await pause(TICK_MS / 5, this.signal);
    this.signal.throwIfAborted();
  }

  /** Waits for up to a second while the node is busy. A task that saves all the time must not stop a copy for good. */
  async giveWay(): Promise<void> {
    for (let ms = 0; ms < SECOND_MS && this.#options.isNodeBusy(); ms += TICK_MS) await pause(TICK_MS, this.signal);
  }

  async #upload(prefix: string): Promise<void> {
    let [number, sentBytes, sentMs] = [0, 0, performance.now()];
    while (!this.signal.aborted && !(this.#hasEnded && this.#frames.length === 0)) {
      const idleMs = performance.now() - sentMs;
      if (idleMs >= KEEP_ALIVE_MS && this.#frames.length === 0) this.add({ type: 'alive' });
      const isDue =
        this.#hasEnded || number === 0 || idleMs >= MIN_PART_INTERVAL_MS || this.#waitingBytes >= PART_BYTES;
      if (!isDue || this.#frames.length === 0 || sentBytes - this.receivedBytes >= WINDOW_BYTES) {
        await pause(TICK_MS, this.signal);
        continue;
      }
      const part = this.#takePart(this.#options.isNodeBusy() ? BUSY_PART_BYTES : PART_BYTES);
      await this.#put(`${prefix}${number++}`, part);
      sentBytes += part.length;
      sentMs = performance.now();
      if (part.length >= BUSY_PART_BYTES) await this.giveWay();
    }
  }

  #takePart(enoughBytes: number): Buffer {
    let [count, bytes] = [0, 0];
    while (count < this.#frames.length && bytes < enoughBytes) bytes += this.#frames[count++]?.length ?? 0;
    this.#waitingBytes -= bytes;
    return Buffer.concat(this.#frames.splice(0, count));
  }

  /** Uploads a part. It retries until the client gives up, because no later part makes sense without this one. */
  async #put(key: string, part: Buffer): Promise<void> {
    while (!this.signal.aborted) {
      try {
        return await withDeadline(MAX_AGE_MS, this.signal, (signal) =>
          this.#options.transfer.put(key, part, { signal }),
        );
      } catch {
        await pause(SECOND_MS, this.signal);
      }
    }
  }
}
