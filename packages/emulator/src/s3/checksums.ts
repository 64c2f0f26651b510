import { createHash } from 'node:crypto';
import { crc32 } from 'node:zlib';

/** Checksum algorithms of S3, by the suffix of their `x-amz-checksum-...` headers. */
export const CHECKSUM_ALGORITHMS = ['crc32', 'crc32c', 'crc64nvme', 'sha1', 'sha256'] as const;
export type ChecksumAlgorithm = (typeof CHECKSUM_ALGORITHMS)[number];

export interface Checksum {
  readonly algorithm: ChecksumAlgorithm;
  /** Base64. For a multipart upload with N parts, it ends with `-N`. */
  readonly value: string;
  readonly type: 'FULL_OBJECT' | 'COMPOSITE';
}

export function checksumOf(algorithm: ChecksumAlgorithm, data: Buffer): Buffer {
  switch (algorithm) {
    case 'crc32':
      return uint32(crc32(data));
    case 'crc32c':
      return uint32(crc32c(data));
    case 'crc64nvme':
      return crc64nvme(data);
    case 'sha1':
    case 'sha256':
      return createHash(algorithm).update(data).digest();
  }
}

/** Checksum of the parts' checksums, as for multipart uploads. */
export function compositeChecksum(algorithm: ChecksumAlgorithm, parts: readonly string[]): Checksum {
  const all = Buffer.concat(parts.map((part) => Buffer.from(part, 'base64')));
  const value = `${checksumOf(algorithm, all).toString('base64')}-${parts.length}`;
  return { algorithm, value, type: 'COMPOSITE' };
}

function uint32(value: number): Buffer {
  const out = Buffer.alloc(4);
  out.writeUInt32BE(value >>> 0);
  return out;
}

/** Castagnoli's polynomial, reflected (RFC 3720, B.4). */
const CRC32C_TABLE = Uint32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = crc & 1 ? (crc >>> 1) ^ 0x82f63b78 : crc >>> 1;
  return crc >>> 0;
});

function crc32c(data: Buffer): number {
  let crc = 0xffffffff;
  for (const byte of data) crc = (CRC32C_TABLE[(crc ^ byte) & 0xff] ?? 0) ^ (crc >>> 8);
  return ~crc >>> 0;
}

/**
 * The tables for the polynomial of the NVMe specification (Rocksoft model: ad93d23594c93659, reflected), in two halves
 * of 32 bits. The entry at `256 * n + byte` is the effect of that byte if n more bytes follow it.
 */
const CRC64_HIGH = new Int32Array(8 * 256);
const CRC64_LOW = new Int32Array(8 * 256);
for (let byte = 0; byte < 256; byte++) {
  let high = 0;
  let low = byte;
  for (let following = 0; following < 8; following++) {
    for (let bit = 0; bit < 8; bit++) {
      const carry = low & 1;
      low = (low >>> 1) | (high << 31);
      high >>>= 1;
      if (carry === 1) {
        high ^= 0x9a6c9329;
        low ^= 0xac4bc9b5;
      }
    }
    CRC64_HIGH[256 * following + byte] = high;
    CRC64_LOW[256 * following + byte] = low;
  }
}

/** Returns the combined effect of the four bytes of a little-endian word, if `following` more bytes follow it. */
const wordEffect = (table: Int32Array, word: number, following: number): number =>
  (table[256 * (following + 3) + (word & 0xff)] ?? 0) ^
  (table[256 * (following + 2) + ((word >>> 8) & 0xff)] ?? 0) ^
  (table[256 * (following + 1) + ((word >>> 16) & 0xff)] ?? 0) ^
  (table[256 * following + (word >>> 24)] ?? 0);

/**
 * Takes eight bytes at a time (slicing-by-8). S3 computes this checksum for each upload that brings none, such as the
 * files of a checkpoint, so it limits the upload rate of a rehearsal.
 */
function crc64nvme(data: Buffer): Buffer {
  const words = new DataView(data.buffer, data.byteOffset, data.length);
  let high = ~0;
  let low = ~0;
  let offset = 0;
  for (; offset + 8 <= data.length; offset += 8) {
    const first = low ^ words.getInt32(offset, true);
    const second = high ^ words.getInt32(offset + 4, true);
    high = wordEffect(CRC64_HIGH, first, 4) ^ wordEffect(CRC64_HIGH, second, 0);
    low = wordEffect(CRC64_LOW, first, 4) ^ wordEffect(CRC64_LOW, second, 0);
  }
  for (const byte of data.subarray(offset)) {
    const index = (low ^ byte) & 0xff;
    low = ((low >>> 8) | (high << 24)) ^ (CRC64_LOW[index] ?? 0);
    high = (high >>> 8) ^ (CRC64_HIGH[index] ?? 0);
  }
  return Buffer.concat([uint32(~high), uint32(~low)]);
}
