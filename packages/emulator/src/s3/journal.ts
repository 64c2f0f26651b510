/**
 * Lets objects outlive their emulator. Their data is in the files of the blob store, and a journal of JSON lines says which
 * object has which files. Each change is appended before its response, so a killed emulator loses nothing. Nothing is
 * synced: after a loss of power, the objects whose files are incomplete are missing. The journal is rewritten without its
 * outdated lines whenever it has doubled.
 */
import {
  appendFileSync,
  closeSync,
  fsyncSync,
  mkdirSync,
  openSync,
  readdirSync,
  readSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import { StringDecoder } from 'node:string_decoder';
import { MIB } from '@synkti/core/units';
import type { Blob } from './blobs.ts';
import type { Journal, StoredObject } from './store.ts';

/** The objects that last, and the folder that has them. Only one emulator at a time may use it. */
export interface DurableObjects {
  readonly directory: string;
  readonly bucket: string;
  readonly prefix: string;
}

interface Saved extends Omit<StoredObject, 'blobs'> {
  readonly files: readonly (readonly [name: string, size: number])[];
}

/** A line with only a key deletes that object. Users keep these lines across releases, so fields may only be added. */
type Line = Saved | Pick<Saved, 'key'>;

export const blobsFolder = ({ directory }: DurableObjects): string => join(directory, 'blobs');

/** A small journal may grow by this much more, so that it is not rewritten all the time. */
const SLACK_BYTES = MIB / 4;
const LINES_PER_WRITE = 1_000;

export class FileJournal implements Journal {
  readonly #durable: DurableObjects;
  readonly #path: string;
  #restored: readonly StoredObject[];
  #bytesUntilCompaction = 0;

  /** Reads the objects, and deletes the lines and the files that none of them needs. */
  constructor(durable: DurableObjects) {
    this.#durable = durable;
    this.#path = join(durable.directory, 'journal.jsonl');
    const folder = blobsFolder(durable);
    mkdirSync(folder, { recursive: true });
    const isWhole = ({ files }: Saved): boolean =>
      files.every(([name, size]) => statSync(join(folder, name), { throwIfNoEntry: false })?.size === size);
    const saved = replay(this.#path).filter(isWhole);
    this.#compact(() => saved);
    // The copy of an object shares its files.
    const blobs = new Map<string, Blob>();
    const use = ([name, size]: Saved['files'][number]): Blob => {
      const blob = blobs.get(name) ?? { size, data: null, path: join(folder, name), users: 0 };
      blobs.set(name, blob);
      blob.users++;
      return blob;
    };
    this.#restored = saved.map(({ files, ...object }) => ({ ...object, blobs: files.map(use) }));
    for (const name of readdirSync(folder)) if (!blobs.has(name)) rmSync(join(folder, name), { force: true });
  }

  take(bucket: string): readonly StoredObject[] {
    if (bucket !== this.#durable.bucket) return [];
    const objects = this.#restored;
    this.#restored = [];
    return objects;
  }

  put(bucket: string, { blobs, ...object }: StoredObject): void {
    this.#append(bucket, { ...object, files: blobs.map(({ path, size }) => [basename(path ?? ''), size]) });
  }

  remove(bucket: string, key: string): void {
    this.#append(bucket, { key });
  }

  #append(bucket: string, line: Line): void {
    const durable = this.#durable;
    if (bucket !== durable.bucket || !line.key.startsWith(durable.prefix)) return;
    const text = lineText(line);
    appendFileSync(this.#path, text);
    this.#bytesUntilCompaction -= Buffer.byteLength(text);
    if (this.#bytesUntilCompaction < 0) this.#compact(() => replay(this.#path));
  }

  #compact(objects: () => readonly Saved[]): void {
    const draft = `${this.#path}.new`;
    try {
      writeLines(draft, objects());
      renameSync(draft, this.#path);
    } catch {
      // The long journal is still complete. With a full disk, users need it in order to delete something.
      rmSync(draft, { force: true });
    }
    this.#bytesUntilCompaction = statSync(this.#path).size + SLACK_BYTES;
  }
}

/** The line break comes first, so that a line which a full disk has cut does not damage the next one. */
const lineText = (line: Line): string => `\n${JSON.stringify(line)}`;

function writeLines(path: string, lines: readonly Line[]): void {
  const file = openSync(path, 'w');
  try {
    for (let at = 0; at < lines.length; at += LINES_PER_WRITE) {
      writeFileSync(
        file,
        lines
          .slice(at, at + LINES_PER_WRITE)
          .map(lineText)
          .join(''),
      );
    }
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

/** Reads in pieces, because a string has at most 512 MiB. It creates a missing file. */
function* linesOf(path: string): Generator<string> {
  const [file, piece, decoder] = [openSync(path, 'a+'), Buffer.alloc(MIB), new StringDecoder()];
  try {
    let rest = '';
    for (let at = 0, bytes = -1; bytes !== 0; at += bytes) {
      bytes = readSync(file, piece, 0, piece.length, at);
      const lines = (rest + decoder.write(piece.subarray(0, bytes))).split('\n');
      rest = lines.pop() ?? '';
      yield* lines;
    }
    yield rest;
  } finally {
    closeSync(file);
  }
}

function replay(path: string): Saved[] {
  const objects = new Map<string, Saved>();
  for (const part of linesOf(path)) {
    try {
      const line = JSON.parse(part) as Line;
      if ('files' in line) objects.set(line.key, line);
      else objects.delete(line.key);
    } catch {
      // The request of an incomplete line has failed.
    }
  }
  return [...objects.values()];
}
