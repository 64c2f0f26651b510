/** Files that users name in options. */
import {
  accessSync,
  closeSync,
  constants,
  mkdirSync,
  opendirSync,
  openSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, resolve } from 'node:path';
import { messageOf } from '@synkti/core/text/error-message';
import { showBytes } from '@synkti/core/text/format';
import { parseJson } from '@synkti/core/text/json-syntax';
import { UserError } from '@synkti/core/text/user-error';
import { MIB } from '@synkti/core/units';
import { decodeText, type ExactPart } from '@synkti/user-files';

/** Larger files than users bring. Strings have a limit of 512 MiB. */
const MAX_BYTES = 256 * MIB;

/** Reads text in UTF-8 or UTF-16: see packages/user-files/src/decode.ts. @throws UserError */
export function readText(path: string, option: string, exactPart?: ExactPart): string {
  try {
    const { size } = statSync(path);
    if (size > MAX_BYTES) throw new Error(`it has ${showBytes(size)}, and the limit is ${showBytes(MAX_BYTES)}`);
    const text = decodeText(readFileSync(path), exactPart);
    if (!text.ok) throw new Error(text.error);
    return text.value;
  } catch (error) {
    throw new UserError(`Cannot read ${option} ${path}: ${reasonOf(error, path)}.`);
  }
}

/** Reads a JSON file. @throws UserError with the file, and the position and cause of a syntax error */
export const readJson = (path: string, option: string): unknown =>
  parseJson(readText(path, option), `${option} ${path}`);

/** Checks before a long run that its result can be written. @throws UserError */
export function requireWritable(path: string, option: string): void {
  try {
    if (path === '') throw new Error('the path is empty');
    const existing = statSync(path, { throwIfNoEntry: false });
    if (existing !== undefined && !existing.isFile()) throw new Error('it exists and is not a file');
    accessSync(dirname(resolve(path)), constants.W_OK);
  } catch (error) {
    throw new UserError(`Cannot write ${option} ${path}: ${reasonOf(error, path)}.`);
  }
}

/** Writes to a temporary file and renames it, so that readers never see a partial file. @throws UserError */
export function writeWhole(path: string, text: string | Iterable<string | Uint8Array>, option: string): void {
  const aside = `${path}.${process.pid}.tmp`;
  try {
    const file = openSync(aside, 'w');
    try {
      for (const part of typeof text === 'string' ? [text] : text) writeFileSync(file, part);
    } finally {
      closeSync(file);
    }
    renameSync(aside, path);
  } catch (error) {
    rmSync(aside, { force: true });
    throw new UserError(`Cannot write ${option} ${path}: ${reasonOf(error, path)}.`);
  }
}

function reasonOf(error: unknown, path: string): string {
  const folder = dirname(path);
  switch ((error as NodeJS.ErrnoException | null)?.code) {
    case 'ENOENT':
      return statSync(folder, { throwIfNoEntry: false }) === undefined
        ? `the folder ${folder} does not exist`
        : 'the file does not exist';
    case 'ENOTDIR':
      return `${folder} is not a folder`;
    case 'EISDIR':
      return 'it is a folder';
    case 'EACCES':
    case 'EPERM':
      return 'permission denied';
    case 'EROFS':
      return 'the file system is read-only';
    case 'ENOSPC':
      return 'the disk is full';
    default:
      return messageOf(error);
  }
}

/** @throws UserError */
export function makeFolder(path: string, option: string): void {
  try {
    mkdirSync(path, { recursive: true });
    accessSync(path, constants.W_OK);
  } catch (error) {
    throw new UserError(`Cannot create ${option} ${path}: ${messageOf(error)}.`);
  }
}

/** Returns the first entries of a folder, which can have millions, and none if it is unreadable. */
export function firstEntries(path: string, most: number): { readonly name: string; readonly isFolder: boolean }[] {
  try {
    const folder = opendirSync(path);
    const entries = Array.from({ length: most }, () => folder.readSync());
    folder.closeSync();
    return entries.flatMap((entry) => (entry === null ? [] : { name: entry.name, isFolder: entry.isDirectory() }));
  } catch {
    return [];
  }
}
