/**
 * Lets objects outlive their emulator. Their data is in the files of the blob store, and a journal of JSON lines says which
 * object has which files. Each change is appended before its response, so a killed emulator loses nothing. Nothing is
 * synced: after a loss of power, the objects whose files are incomplete are missing.
 */
import {
  appendFileSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { basename, join } from 'node:path';
import type { Blob } from './blobs.js';
import type { Journal, StoredObject } from './store.js';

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

export class FileJournal implements Journal {
  readonly #durable: DurableObjects;
  readonly #path: string;
  #restored: readonly StoredObject[];

  /** Reads the objects, and deletes the lines and the files that none of them needs. */
  constructor(durable: DurableObjects) {
    this.#durable = durable;
    this.#path = join(durable.directory, 'journal.jsonl');
    const folder = blobsFolder(durable);
    mkdirSync(folder, { recursive: true });
    const isWhole = ({ files }: Saved): boolean =>
      files.every(([name, size]) => statSync(join(folder, name), { throwIfNoEntry: false })?.size === size);
    const saved = replay(readFileSync(this.#path, { encoding: 'utf8', flag: 'a+' })).filter(isWhole);
    writeFileSync(`${this.#path}.new`, saved.map(lineText).join(''), { flush: true });
    renameSync(`${this.#path}.new`, this.#path);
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
    if (bucket === durable.bucket && line.key.startsWith(durable.prefix)) appendFileSync(this.#path, lineText(line));
  }
}

/** The line break comes first, so that a line which a full disk has cut does not damage the next one. */
const lineText = (line: Line): string => `\n${JSON.stringify(line)}`;

function replay(text: string): Saved[] {
  const objects = new Map<string, Saved>();
  for (const part of text.split('\n')) {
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
