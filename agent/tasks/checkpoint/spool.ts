/** Collects the contents of tiny files in one file of the agent. To create a file for each would take several times as long. */
import { appendFileSync, lstatSync, readSync, writeFileSync } from 'node:fs';

/** To copy a file up to this size costs less than to open it a second time. */
export const TINY_FILE_BYTES = 16_384;
const BUFFER_BYTES = 16 * TINY_FILE_BYTES;

export class Spool {
  readonly path: string;
  readonly inode: bigint;
  readonly #buffer = Buffer.allocUnsafe(BUFFER_BYTES);
  #bufferedBytes = 0;
  #writtenBytes = 0;

  constructor(path: string) {
    writeFileSync(path, '', { mode: 0o600 });
    this.path = path;
    this.inode = lstatSync(path, { bigint: true }).ino;
  }

  /** Appends the first bytes of an open file. Returns their offset, or null if the file is shorter. */
  add(fd: number, bytes: number): number | null {
    if (this.#bufferedBytes + bytes > BUFFER_BYTES) this.flush();
    if (readSync(fd, this.#buffer, this.#bufferedBytes, bytes, 0) < bytes) return null;
    this.#bufferedBytes += bytes;
    return this.#writtenBytes + this.#bufferedBytes - bytes;
  }

  /** The file has all added contents only after this call. */
  flush(): void {
    appendFileSync(this.path, this.#buffer.subarray(0, this.#bufferedBytes));
    this.#writtenBytes += this.#bufferedBytes;
    this.#bufferedBytes = 0;
  }
}
