/**
 * A copy of one file that the task may be writing, with the means to show that the file still has this content.
 * moment.ts says in which order the methods are called, and why.
 *
 * A comparison of contents assumes that a byte which is the same before and after a moment was the same in between. A
 * file that has not grown must also have kept its times, which limits that assumption to one tick of the clock.
 */
import { appendFileSync, chmodSync, fdatasync, lchownSync, lstatSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { MIB } from '@synkti/core/units';
import { type FileInfo, hasSameMetadata, toFileInfo } from '../files/file-info.ts';
import { copyPlainly, readRange, reflink, startsWithCopy } from './copies.ts';
import { Descriptor, hasSpareDescriptor } from './descriptors.ts';
import { CLOCK_TICK_MS, copiedSource, type StagedFile, wasJustChanged } from './staging.ts';

/** The most that one call reads from the end of a growing file, because it blocks the agent. */
const MAX_CATCH_UP_BYTES = 8 * MIB;
const PROBE_BYTES = 4_096;
const flush = promisify(fdatasync);

export class LiveFile {
  readonly fd: number;
  readonly path: string | Buffer;
  /** The metadata from before the content was read, and after `seemsUnchanged` that of the content. */
  info: FileInfo;
  readonly #name: Buffer;
  readonly #target: string;
  readonly #descriptor: Descriptor;
  /** The content is the first `#copiedBytes` in `#target`, followed by `#chunks`. */
  #copiedBytes = 0;
  #chunks: Buffer[] = [];
  #bytes = 0;
  /** True if every change of the content since it was read shows in the file's times. */
  #hasReliableTimes = false;
  /** True after `exposeMappedWrites`. Only unchanged times then show that no mapping was written. */
  #isFlushed = false;

  /**
   * @param name is a path through the file's open folder
   * @param target is an unused path in the staging folder
   * @throws if the name does not belong to a regular file
   */
  constructor(file: Pick<FileInfo, 'path' | 'rawPath'>, name: Buffer, target: string) {
    if (!hasSpareDescriptor('busy')) throw new Error('the tasks of this node are writing too many files at once');
    this.#descriptor = new Descriptor(name);
    this.fd = this.#descriptor.fd;
    this.path = process.platform === 'linux' ? `/proc/self/fd/${this.fd}` : name;
    this.#name = name;
    this.#target = target;
    this.info = toFileInfo(file.path, this.#descriptor.stats, file.rawPath);
  }

  /** The metadata, with the size of the content that was read. */
  get content(): FileInfo {
    return { ...this.info, bytes: this.#bytes };
  }

  /** False if the task has deleted the file, or has put another one in its place. */
  get hasName(): boolean {
    return lstatSync(this.#name, { bigint: true, throwIfNoEntry: false })?.ino === this.info.inode;
  }

  /** True if nothing follows the content that was read. It takes one system call. */
  get isAtEnd(): boolean {
    return readRange(this.fd, this.#bytes, 1).length === 0;
  }

  /** True if the file's metadata is as it was before the content was read. */
  get hasSameTimes(): boolean {
    return hasSameMetadata(this.#currentInfo(), this.info);
  }

  /**
   * Makes writes through a mapping show in the file's times. Linux protects a page against writes when it writes the
   * page to the disk, and updates the times at the next fault (mmap(2)). Returns false if the task is writing.
   */
  async exposeMappedWrites(): Promise<boolean> {
    this.info = this.#currentInfo();
    if (wasJustChanged(this.info)) await sleep(CLOCK_TICK_MS);
    if (this.hasSameTimes) await flush(this.fd);
    this.#isFlushed = true;
    return this.hasSameTimes;
  }

  /** Reads the whole file into memory. */
  read(): void {
    this.#forgetContent();
    this.#append(readRange(this.fd, 0, this.info.bytes));
  }

  /** Copies the whole file as a reflink. Returns false if the file system cannot make one. */
  async reflink(): Promise<boolean> {
    this.#forgetContent();
    if (!(await reflink(this.path, this.#target))) return false;
    this.#onCopied();
    return true;
  }

  /**
   * Copies the whole file to the staging folder, as a reflink if possible.
   * @param showsAllWrites is true if no write through a mapping can go unnoticed
   */
  async copy(showsAllWrites: boolean): Promise<void> {
    if (wasJustChanged(this.#currentInfo())) await sleep(CLOCK_TICK_MS);
    const isSettled = !wasJustChanged(this.#currentInfo());
    // A reflink waits for a long write that is in progress, whose times are already set. A plain copy can overtake it.
    if (await this.reflink()) this.#hasReliableTimes = showsAllWrites && isSettled;
    else {
      await copyPlainly(this.fd, this.#target);
      this.#onCopied();
    }
  }

  /** Reads what the task has appended. Returns false if that is too much for one call. */
  catchUp(): boolean {
    for (let bytes = PROBE_BYTES; bytes <= MAX_CATCH_UP_BYTES; bytes *= 2) {
      const chunk = readRange(this.fd, this.#bytes, bytes);
      if (chunk.length > 0) this.#append(chunk);
      if (chunk.length < bytes) return true;
    }
    return false;
  }

  /** Returns false if the metadata shows a change other than growth, or if the part in memory differs from the file. */
  seemsUnchanged(): boolean {
    const current = this.#currentInfo();
    const isSame = current.bytes === this.info.bytes && current.modifiedNs === this.info.modifiedNs;
    const hasGrown = !this.#isFlushed && current.bytes > this.info.bytes && current.bytes >= this.#bytes;
    if (!isSame && !hasGrown) return false;
    this.#hasReliableTimes &&= hasSameMetadata(current, this.info);
    const inMemory = Buffer.concat(this.#chunks);
    if (!inMemory.equals(readRange(this.fd, this.#copiedBytes, inMemory.length))) return false;
    if (this.#bytes > this.info.bytes) this.info = { ...current, bytes: this.#bytes };
    return true;
  }

  /** Completes `seemsUnchanged` for the part on the disk, which can take long. */
  async isUnchanged(): Promise<boolean> {
    if (this.#copiedBytes === 0 || this.#hasReliableTimes) return true;
    if (!(await startsWithCopy(this.fd, this.#target, this.#copiedBytes))) return false;
    const current = this.#currentInfo();
    return current.bytes > this.info.bytes || current.modifiedNs === this.info.modifiedNs;
  }

  /** Replaces the metadata with the current one, for a file that was taken while the task wrote into it. */
  updateInfo(): void {
    this.info = this.#currentInfo();
  }

  /** Completes the copy in the staging folder with the part that is in memory, and returns it as a staged file. */
  stage(info: FileInfo): StagedFile {
    appendFileSync(this.#target, Buffer.concat(this.#chunks));
    return { ...info, source: copiedSource(this.#target) };
  }

  close(): void {
    this.#descriptor.release();
  }

  #currentInfo(): FileInfo {
    return toFileInfo(this.info.path, this.#descriptor.stat(), this.info.rawPath);
  }

  #forgetContent(): void {
    if (this.#copiedBytes > 0) rmSync(this.#target);
    [this.#copiedBytes, this.#bytes, this.#chunks, this.#hasReliableTimes] = [0, 0, [], false];
    if (!this.#isFlushed) this.info = this.#currentInfo();
  }

  #onCopied(): void {
    const { size, uid } = lstatSync(this.#target);
    [this.#copiedBytes, this.#bytes] = [size, size];
    // A reflink has the mode of the original, and with Node.js 24 its owner too. Both can prohibit the write of the rest.
    const agentUid = process.getuid?.() ?? uid;
    if (uid !== agentUid) lchownSync(this.#target, agentUid, -1);
    chmodSync(this.#target, 0o600);
  }

  #append(chunk: Buffer): void {
    this.#chunks.push(chunk);
    this.#bytes += chunk.length;
  }
}
