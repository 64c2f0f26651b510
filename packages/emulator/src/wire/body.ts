import type { IncomingMessage } from 'node:http';
import { AwsError } from './error.ts';
import type { ChunkVerifier } from './signature.ts';

/** Reads a body of at most `limit` bytes. @throws AwsError `RequestEntityTooLarge` (413), `IncompleteBody` (400). */
export async function readBody(request: IncomingMessage, limit: number): Promise<Buffer> {
  const declared = Number(request.headers['content-length'] ?? 0);
  const chunks: Buffer[] = [];
  let size = 0;
  if (declared > limit) throw tooLarge(limit);
  try {
    for await (const chunk of request as AsyncIterable<Buffer>) {
      size += chunk.length;
      if (size > limit) throw tooLarge(limit);
      chunks.push(chunk);
    }
  } catch (error) {
    if (error instanceof AwsError) throw error;
    throw new AwsError('IncompleteBody', 'The connection ended before the whole body had arrived');
  }
  return Buffer.concat(chunks, size);
}

const tooLarge = (limit: number): AwsError =>
  new AwsError('RequestEntityTooLarge', `The request is larger than the emulator's limit of ${limit} bytes`, 413);

interface DecodedBody {
  readonly body: Buffer;
  /** Headers after the body, such as `x-amz-checksum-crc32`, with lowercase names. */
  readonly trailers: Readonly<Record<string, string>>;
}

export function isAwsChunked(headers: Readonly<Record<string, string>>): boolean {
  return (
    (headers['content-encoding'] ?? '').split(',').some((part) => part.trim().toLowerCase() === 'aws-chunked') ||
    (headers['x-amz-content-sha256'] ?? '').startsWith('STREAMING-')
  );
}

/**
 * Removes the aws-chunked framing of a streamed body: `hex-size[;chunk-signature=..]` and data, repeated until a chunk
 * of size 0, then trailing headers.
 *
 * @param verifier null when the chunks have no signatures
 * @throws AwsError `IncompleteBody` (400), and the errors of the verifier.
 */
export function decodeAwsChunked(
  raw: Buffer,
  decodedLength: number | null,
  verifier: ChunkVerifier | null = null,
): DecodedBody {
  const chunks: Buffer[] = [];
  const trailers: Record<string, string> = {};
  let at = 0;
  const line = (): string => {
    const end = raw.indexOf('\r\n', at);
    if (end < 0 || end - at > 8192) throw incomplete('a chunk header has no end');
    const text = raw.toString('latin1', at, end);
    at = end + 2;
    return text;
  };
  for (;;) {
    const header = /^([0-9a-fA-F]{1,8})(?:;(?:chunk-signature=([0-9a-f]{64}))?.*)?$/.exec(line());
    if (header?.[1] === undefined) throw incomplete('a chunk header is malformed');
    const size = Number.parseInt(header[1], 16);
    if (size > 0 && at + size + 2 > raw.length) throw incomplete('a chunk is shorter than its header says');
    const data = raw.subarray(at, at + size);
    verifier?.chunk(header[2] ?? null, data);
    if (size === 0) break;
    chunks.push(data);
    at += size;
    if (raw.toString('latin1', at, at + 2) !== '\r\n') throw incomplete('a chunk has no end');
    at += 2;
  }
  while (at < raw.length && Object.keys(trailers).length < 32) {
    const text = line();
    if (text === '') break;
    const colon = text.indexOf(':');
    if (colon > 0) trailers[text.slice(0, colon).trim().toLowerCase()] = text.slice(colon + 1).trim();
  }
  const { 'x-amz-trailer-signature': signature = null, ...signed } = trailers;
  if (verifier !== null && Object.keys(trailers).length > 0) {
    const lines = Object.entries(signed).map(([name, value]) => `${name}:${value}\n`);
    verifier.trailer(signature, lines.join(''));
  }
  const body = Buffer.concat(chunks);
  if (decodedLength !== null && decodedLength !== body.length) {
    throw incomplete(`x-amz-decoded-content-length is ${decodedLength} bytes, but the body has ${body.length}`);
  }
  return { body, trailers: signed };
}

const incomplete = (why: string): AwsError =>
  new AwsError('IncompleteBody', `The aws-chunked body cannot be decoded: ${why}`);
