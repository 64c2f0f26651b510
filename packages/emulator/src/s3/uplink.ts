/**
 * A network link with a limited rate. Simultaneous uploads share it equally, as TCP connections do, so a small request
 * does not wait for the end of a large one.
 */
export class Uplink {
  readonly #bytesPerMs: number;
  readonly #uploads = new Set<Upload>();
  #updatedMs = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(bytesPerSecond: number) {
    this.#bytesPerMs = bytesPerSecond / 1_000;
  }

  /** Resolves when all bytes have arrived, or when the sender has disconnected. */
  send(bytes: number, isGone: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      this.#advance();
      this.#uploads.add({ remaining: bytes, isGone, resolve });
      this.#schedule();
    });
  }

  /** Credits each upload with its share of the time since the last update. */
  #advance(): void {
    const nowMs = performance.now();
    const share = ((nowMs - this.#updatedMs) * this.#bytesPerMs) / this.#uploads.size;
    this.#updatedMs = nowMs;
    for (const upload of this.#uploads) {
      upload.remaining -= share;
      if (upload.remaining > 0 && !upload.isGone()) continue;
      this.#uploads.delete(upload);
      upload.resolve();
    }
  }

  #schedule(): void {
    clearTimeout(this.#timer);
    if (this.#uploads.size === 0) return;
    const smallest = Math.min(...[...this.#uploads].map(({ remaining }) => remaining));
    const delayMs = Math.min(CHECK_MS, Math.ceil((smallest * this.#uploads.size) / this.#bytesPerMs));
    this.#timer = setTimeout(() => {
      this.#advance();
      this.#schedule();
    }, delayMs);
  }
}

interface Upload {
  remaining: number;
  readonly isGone: () => boolean;
  readonly resolve: () => void;
}

/** A sender that has disconnected keeps its share for at most this time. */
const CHECK_MS = 250;
