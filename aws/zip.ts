/**
 * Reads and writes the zip files of CDK assets: deflated or stored files below 4 GiB, without encryption. Sizes and
 * offsets follow APPNOTE.TXT 6.3.10, section 4.3.
 *
 * A library such as fflate cannot replace this file. Its reader hides modes, times, and
 * checksums, and needs the whole archive, while a listing downloads only the end.
 */

import { crc32, deflateRawSync, inflateRawSync } from 'node:zlib';
import { sumOf } from '@synkti/core/sum';
import type { Listing } from '@synkti/core/tasks/continuation/edits';
import { MIB } from '@synkti/core/units';

export interface ZipEntry {
  /** A relative path with `/` separators. */
  readonly path: string;
  readonly bytes: Buffer;
  /** This is absent for an executable file, and if the archive does not say. */
  readonly isData?: true;
  /** The file's place in the order of modification times, from 1 to 65,535. It is absent in other archives. */
  readonly rank?: number;
  /** The modification time itself. Without it, nodes go by the rank. */
  readonly modifiedUs?: number;
}

const LOCAL = 0x04034b50;
const CENTRAL = 0x02014b50;
const END = 0x06054b50;
const END_LENGTH = 22;
const MAX_COMMENT = 65_535;
/** The flag for UTF-8 names. */
const UTF8 = 0x0800;
/** 1980-01-01. With a constant date, equal contents result in equal files. The time of day holds the rank. */
const DATE = 0x21;
/** The start of our extra field in the directory: its ID, and the length of the time that follows. */
const TIME_FIELD = Buffer.from('Sy\x08\x00', 'latin1');
/** `unzip` holds all files in memory, and a small archive can expand to any size. */
const MAX_BYTES = 512 * MIB;

export function zip(entries: readonly ZipEntry[]): Buffer {
  const parts: Buffer[] = [];
  const directory: Buffer[] = [];
  let offset = 0;
  for (const { path, bytes, isData, rank, modifiedUs } of entries) {
    const name = Buffer.from(path, 'utf8');
    const packed = deflateRawSync(bytes);
    const common = Buffer.alloc(26);
    common.writeUInt16LE(20, 0);
    common.writeUInt16LE(UTF8, 2);
    common.writeUInt16LE(8, 4);
    common.writeUInt16LE(rank ?? 0, 6);
    common.writeUInt16LE(DATE, 8);
    common.writeUInt32LE(crc32(bytes), 10);
    common.writeUInt32LE(packed.length, 14);
    common.writeUInt32LE(bytes.length, 18);
    common.writeUInt16LE(name.length, 22);
    parts.push(uint32(LOCAL), common, name, packed);
    const where = Buffer.alloc(14);
    // A regular file that all users can read.
    where.writeUInt32LE(((isData ? 0o100644 : 0o100755) << 16) >>> 0, 6);
    where.writeUInt32LE(offset, 10);
    const [listed, extra] = [Buffer.from(common), timeField(modifiedUs)];
    listed.writeUInt16LE(extra.length, 24);
    directory.push(uint32(CENTRAL), Buffer.from([20, 3]), listed, where, name, extra);
    offset += 30 + name.length + packed.length;
  }
  const size = sumOf(directory, (part) => part.length);
  const end = Buffer.alloc(END_LENGTH);
  end.writeUInt32LE(END, 0);
  end.writeUInt16LE(entries.length, 8);
  end.writeUInt16LE(entries.length, 10);
  end.writeUInt32LE(size, 12);
  end.writeUInt32LE(offset, 16);
  return Buffer.concat([...parts, ...directory, end]);
}

function timeField(modifiedUs: number | undefined): Buffer {
  if (modifiedUs === undefined) return Buffer.alloc(0);
  const time = Buffer.alloc(8);
  time.writeBigUInt64LE(BigInt(modifiedUs));
  return Buffer.concat([TIME_FIELD, time]);
}

const timeIn = (extra: Buffer): Pick<ZipEntry, 'modifiedUs'> =>
  extra.indexOf(TIME_FIELD) === 0 ? { modifiedUs: Number(extra.readBigUInt64LE(TIME_FIELD.length)) } : {};

/**
 * Yields the entries of the directory at the end of a zip file.
 * @param offset where `file` starts in the whole file
 */
function* directoryOf(file: Buffer, offset = 0) {
  const end = endOf(file);
  let at = file.readUInt32LE(end + 16) - offset;
  for (let left = file.readUInt16LE(end + 10); left > 0; left--) {
    if (file.readUInt32LE(at) !== CENTRAL) throw new RangeError('its directory is invalid');
    const nameLength = file.readUInt16LE(at + 28);
    yield {
      method: file.readUInt16LE(at + 10),
      crc: file.readUInt32LE(at + 16),
      packedSize: file.readUInt32LE(at + 20),
      size: file.readUInt32LE(at + 24),
      rank: file.readUInt16LE(at + 14) === DATE ? file.readUInt16LE(at + 12) : 0,
      time: timeIn(file.subarray(at + 46 + nameLength).subarray(0, file.readUInt16LE(at + 30))),
      mode: file.readUInt16LE(at + 40),
      start: file.readUInt32LE(at + 42),
      path: file.toString('utf8', at + 46, at + 46 + nameLength),
    };
    at += 46 + nameLength + file.readUInt16LE(at + 30) + file.readUInt16LE(at + 32);
  }
}

/**
 * Returns the checksum and the time of each file, by its path, apart from the repository of `--git`. The end of a zip file,
 * from `offset` on, is enough.
 * @throws RangeError if `tail` lacks a part of the directory
 */
export const zipListing = (tail: Buffer, offset = 0): Listing =>
  new Map(
    [...directoryOf(tail, offset)]
      .filter(({ path }) => !path.endsWith('/') && !path.startsWith('.git/'))
      .map(({ path, size, crc, rank, time, mode }) => [
        path,
        { checksum: `${size} ${crc}`, rank, ...time, isExecutable: (mode & 0o100) !== 0 },
      ]),
  );

/** Returns the files in a zip file. @throws RangeError if the file is invalid or a path leaves the target folder */
export function unzip(file: Buffer): ZipEntry[] {
  const entries: ZipEntry[] = [];
  let total = 0;
  for (const { method, packedSize, size, mode, rank, time, start, path } of directoryOf(file)) {
    if (path.endsWith('/')) continue;
    if (path.startsWith('/') || path.includes('\\') || path.split('/').includes('..')) {
      throw new RangeError(`the path ${path.slice(0, 100)} leaves the target folder`);
    }
    total += size;
    if (total > MAX_BYTES) throw new RangeError(`it contains more than ${MAX_BYTES} bytes`);
    const data = start + 30 + file.readUInt16LE(start + 26) + file.readUInt16LE(start + 28);
    const packed = file.subarray(data, data + packedSize);
    if (method !== 0 && method !== 8) throw new RangeError(`${path} uses the unsupported compression method ${method}`);
    // Otherwise, many entries could each copy the whole file without counting toward the limit.
    if (method === 0 && packedSize !== size) throw new RangeError(`${path} has two different sizes`);
    const bytes = method === 0 ? Buffer.from(packed) : inflateRawSync(packed, { maxOutputLength: Math.max(size, 1) });
    const isData = mode !== 0 && (mode & 0o100) === 0;
    entries.push({ path, bytes, ...(isData && { isData }), ...(rank > 0 && { rank }), ...time });
  }
  return entries;
}

function endOf(file: Buffer): number {
  const first = Math.max(0, file.length - END_LENGTH - MAX_COMMENT);
  for (let at = file.length - END_LENGTH; at >= first; at--) if (file.readUInt32LE(at) === END) return at;
  throw new RangeError('it is not a zip file');
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32LE(value);
  return bytes;
}
