/**
 * Applies the changes that a node sends to a local folder. A file that has only grown is appended to, because TensorBoard
 * and `tail -f` keep it open. Any other file is replaced at once. Nothing is deleted, or written through a link.
 */
import { randomUUID } from 'node:crypto';
import {
  appendFileSync,
  type BigIntStats,
  constants,
  createReadStream,
  createWriteStream,
  lstatSync,
  mkdirSync,
  renameSync,
  rmSync,
} from 'node:fs';
import { copyFile, truncate } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { digestOf } from '@synkti/aws/chunk-digests';
import { sumOf } from '@synkti/core/sum';
import { BLOCK_BYTES, type CopiedFile } from '@synkti/core/tasks/inspection/blocks';
import type { Frame } from '@synkti/core/tasks/inspection/frames';
import { makeExecutable } from '../download/objects.ts';
import { LEDGER_NAME, Ledger } from './ledger.ts';

/** The node has sent a change of a file that is no longer as the node knows it. A new request gets the whole file. */
export class OutOfStep extends Error {}

interface Range {
  readonly offset: number;
  length: number;
}

const statsOf = (path: string): BigIntStats | undefined => lstatSync(path, { bigint: true, throwIfNoEntry: false });

async function blockDigestsOf(path: string): Promise<string[]> {
  const blocks: string[] = [];
  for await (const block of createReadStream(path, { highWaterMark: BLOCK_BYTES })) blocks.push(digestOf(block));
  return blocks;
}

/** The local folder during one request. Call `close` at the end. */
export class LocalCopy {
  readonly #folder: string;
  readonly #force: boolean;
  readonly #ledger: Ledger;
  /** This file has the bytes of `#ranges`, one range after the other. */
  readonly #spool: string;
  #ranges: Range[] = [];
  /** The files of which a change was not applied. */
  readonly #behind = new Set<string>();

  constructor(folder: string, owner: string, force: boolean) {
    this.#folder = folder;
    this.#force = force;
    this.#ledger = new Ledger(folder, owner);
    this.#spool = join(folder, `${LEDGER_NAME}-${randomUUID()}`);
  }

  /**
   * Returns the size and the block digests of the wanted files that earlier downloads for this task have written,
   * unless they were edited since.
   */
  async list(isWanted: (path: string) => boolean): Promise<CopiedFile[]> {
    const files: CopiedFile[] = [];
    for (const path of this.#ledger.paths.filter(isWanted)) {
      const local = join(this.#folder, path);
      const stats = this.#blockedFolder(path) === null ? statsOf(local) : undefined;
      if (this.#ledger.owns(path, stats))
        files.push({ path, size: Number(stats?.size), blocks: await blockDigestsOf(local) });
    }
    return files;
  }

  /** Stores received bytes in a temporary file, until `finishFile` applies them. */
  addData(offset: number, bytes: Uint8Array): void {
    const last = this.#ranges.at(-1);
    mkdirSync(this.#folder, { recursive: true });
    appendFileSync(this.#spool, bytes);
    if (last !== undefined && last.offset + last.length === offset) last.length += bytes.length;
    else this.#ranges.push({ offset, length: bytes.length });
  }

  /**
   * Applies the received bytes to a file. Returns null if the local file is now current, and otherwise a sentence that
   * says why not.
   * @throws OutOfStep
   */
  async finishFile(file: Frame<'file'>): Promise<string | null> {
    // The task's files of these names would replace those that describe the local folder.
    const conflict =
      file.path.toLowerCase().startsWith(LEDGER_NAME) || file.path === '.synktiignore'
        ? null
        : await this.#write(file).catch((error) => Promise.reject(error.code === 'ENOENT' ? new OutOfStep() : error));
    this.close();
    return conflict;
  }

  /** Discards the received bytes that have not been applied, and deletes their temporary files. */
  close(): void {
    if (this.#ranges.length === 0) return;
    this.#ranges = [];
    for (const path of [this.#spool, `${this.#spool}-new`]) rmSync(path, { force: true });
  }

  async #write({ path, size, isExecutable }: Frame<'file'>): Promise<string | null> {
    const local = join(this.#folder, path);
    const wasBehind = this.#behind.has(path);
    this.#behind.add(path);
    const blocked = this.#blockedFolder(path);
    if (blocked !== null) return `${blocked} is not a folder, but the task has one there. Move it away.`;
    const stats = statsOf(local);
    if (stats?.isDirectory()) return `${local} is a folder, but the task has a file there. Move it away.`;
    if (this.#ranges.length === 0) this.addData(0, new Uint8Array());
    // The user can empty the folder at any time.
    if (lstatSync(this.#spool).size !== sumOf(this.#ranges, ({ length }) => length)) throw new OutOfStep();
    const isWhole = this.#ranges[0]?.length === size;
    const isOwn = this.#ledger.owns(path, stats);
    if (stats !== undefined && !isOwn && !this.#force) {
      const mayBeEqual = isWhole && stats.isFile() && Number(stats.size) === size;
      if (mayBeEqual && (await blockDigestsOf(local)).join() === (await blockDigestsOf(this.#spool)).join())
        return null;
      return `${local} is not a copy from this task, or was edited.\nTo replace it, add --force.`;
    }
    if (!isWhole && (!isOwn || wasBehind)) throw new OutOfStep();
    mkdirSync(dirname(local), { recursive: true });
    if (isOwn && !wasBehind && this.#ranges[0]?.offset === Number(stats?.size)) {
      // Even a part of the new bytes leaves the file ours, as on a full disk.
      await this.#patch(local).finally(() => this.#ledger.record(path, lstatSync(local, { bigint: true })));
    } else {
      const next = isWhole ? this.#spool : await this.#patchedCopy(local, size);
      if (isExecutable) makeExecutable(next);
      renameSync(next, local);
      this.#ledger.record(path, lstatSync(local, { bigint: true }));
    }
    this.#behind.delete(path);
    return null;
  }

  async #patchedCopy(local: string, size: number): Promise<string> {
    const next = `${this.#spool}-new`;
    await copyFile(local, next, constants.COPYFILE_FICLONE);
    await this.#patch(next);
    await truncate(next, size);
    return next;
  }

  async #patch(target: string): Promise<void> {
    let start = 0;
    for (const { offset, length } of this.#ranges.filter((range) => range.length > 0)) {
      await pipeline(
        createReadStream(this.#spool, { start, end: start + length - 1 }),
        createWriteStream(target, { flags: 'r+', start: offset }),
      );
      start += length;
    }
  }

  /** Returns the file or link that is in the place of one of the path's folders. */
  #blockedFolder(path: string): string | null {
    let folder = this.#folder;
    for (const name of path.split('/').slice(0, -1)) {
      folder = join(folder, name);
      if (statsOf(folder)?.isDirectory() === false) return folder;
    }
    return null;
  }
}
