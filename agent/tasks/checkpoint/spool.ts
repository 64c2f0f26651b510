/** Collects the contents of small files in one file of the agent. To create a file for each would take several times as long. */
import { appendFileSync, lstatSync, readSync, writeFileSync } from 'node:fs';
import { MIB } from '@synkti/core/units';

/** The largest file that counts as tiny. Copying such a file costs less than opening it a second time. */
export const TINY_FILE_BYTES = 16_384;
/** The size of the write buffer, which is also that of the largest file that a spool takes. */
const BUFFER_BYTES = MIB;
/** Beyond this size, a spool takes only tiny files, because reflinks of the others need no space. */
const MAX_BYTES = 256 * MIB;

/** True if a file of this size may go into the spool, the one file that collects the contents of small ones. */
export const fitsIntoSpool = (spool: Spool | null, bytes: number): boolean =>
  bytes <= ((spool?.bytes ?? 0) < MAX_BYTES ? BUFFER_BYTES : TINY_FILE_BYTES);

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

  get bytes(): number {
    return this.#writtenBytes + this.#bufferedBytes;
  }

  /** Appends the first bytes of an open file. Returns their offset, or null if the file is shorter. */
  add(fd: number, bytes: number): number | null {
    if (this.#bufferedBytes + bytes > BUFFER_BYTES) this.flush();
    if (readSync(fd, this.#buffer, this.#bufferedBytes, bytes, 0) < bytes) return null;
    this.#bufferedBytes += bytes;
    return this.bytes - bytes;
  }

  /** Writes the buffer to the spool's file, which has all added contents only after this call. */
  flush(): void {
    appendFileSync(this.path, this.#buffer.subarray(0, this.#bufferedBytes));
    this.#writtenBytes += this.#bufferedBytes;
    this.#bufferedBytes = 0;
  }
}
