/**
 * The three S3 requests that carry the contents of files. They bypass the SDK, which needs several times the CPU for
 * each request and holds whole bodies in memory. The SDK still finds the address and the credentials: see
 * bucket-access.ts. The caller retries.
 */
import { createHash, createHmac } from 'node:crypto';
import { crc32 } from 'node:zlib';
import type { BucketAccess } from './bucket-access.js';
import { Connections } from './connections.js';
import type { ResponseHead } from './http-response.js';
import { VERSION } from './version.js';

/** If `bucket` is null, the object is in the cluster's bucket. */
export interface ObjectName {
  readonly bucket: string | null;
  readonly key: string;
  /** The Region of the bucket, if it is not the cluster's. */
  readonly region?: string | undefined;
  /** If it is present, a read of any other version fails with `PreconditionFailed`. */
  readonly etag?: string | undefined;
}

/** What ends one attempt at a request early. */
export interface Attempt {
  readonly signal: AbortSignal;
  /** The limit for silence: see retry.ts. */
  readonly stallMs: number;
}

export interface ByteRange {
  readonly first: number;
  readonly last: number;
}

export interface UploadedPart {
  readonly number: number;
  readonly etag: string;
  readonly crc32: string;
}

export interface Body {
  readonly bytes: number;
  /** If it is present, S3 verifies this digest. Otherwise, it verifies and stores a CRC32 that follows the bytes. */
  readonly sha256?: string | undefined;
  readonly isExecutable?: boolean | undefined;
  /** Each piece is valid until the next one is requested. If it throws, the request ends with that error. */
  readonly pieces: IterableIterator<Buffer>;
}

/** This key of an object's user-defined metadata is `true` if the output file had the executable bit. */
export const EXECUTABLE = 'synkti-executable';
const EXECUTABLE_HEADER = `x-amz-meta-${EXECUTABLE}`;

export interface ObjectClient {
  put(key: string, body: Body, attempt: Attempt): Promise<void>;
  putPart(key: string, uploadId: string, number: number, body: Body, attempt: Attempt): Promise<UploadedPart>;
  /**
   * A chunk is valid only during the call. If `onChunk` throws, the request ends with that error. An empty range stands
   * for an empty object. Resolves to true if the object is executable.
   */
  get(from: ObjectName, range: ByteRange, onChunk: (chunk: Buffer) => void, attempt: Attempt): Promise<boolean>;
}

type Headers = Readonly<Record<string, string>>;

interface ObjectRequest {
  readonly method: 'GET' | 'PUT';
  readonly object: ObjectName;
  /** Encoded, and sorted by name. */
  readonly query?: string;
  readonly headers: Headers;
  /** The size of the content that is sent or expected. */
  readonly bytes: number;
  readonly body?: Iterator<Buffer>;
  readonly onChunk?: (chunk: Buffer) => void;
}

/** An error response, in the form that `classify` reads. */
class S3Error extends Error {
  readonly code: string;
  readonly $metadata: { readonly httpStatusCode: number };
  constructor(status: number, xml: string) {
    const element = (name: string): string | undefined => new RegExp(`<${name}>([^<]*)<`).exec(xml)?.[1];
    super(element('Message') ?? `S3 responded with status ${status}`);
    this.code = element('Code') ?? `Http${status}`;
    this.$metadata = { httpStatusCode: status };
  }
}

const MAX_ERROR_TEXT = 8_192;
const PAYLOAD = 'x-amz-content-sha256';
const CHECKSUM = 'x-amz-checksum-crc32';

/** @param accessTo gets null for the cluster's bucket */
export function createObjectClient(accessTo: (bucket: string | null) => BucketAccess): ObjectClient {
  const connections = new Connections();

  async function send(request: ObjectRequest, { signal, stallMs }: Attempt): Promise<ResponseHead['headers']> {
    const { method, object, query, bytes, body, onChunk } = request;
    const access = accessTo(object.bucket);
    const path = access.path + object.key.split('/').map(encode).join('/');
    const target = query === undefined ? path : `${path}?${query}`;
    const head = `${method} ${target} HTTP/1.1\r\n${signedHeaders(request, path, access).join('\r\n')}\r\n\r\n`;
    let errorText = '';
    function onBody(bytes: Buffer, { status }: ResponseHead): void {
      if (status < 300) onChunk?.(bytes);
      else if (errorText.length < MAX_ERROR_TEXT) errorText += bytes.toString('utf8');
    }
    const { status, headers } = await connections.send(access, { head, body, onBody, bytes, stallMs }, signal);
    if (status >= 300) throw new S3Error(status, errorText);
    return headers;
  }

  return {
    async put(key, content, attempt) {
      const { headers, body } = encoded(content);
      const metadata: Headers = content.isExecutable ? { [EXECUTABLE_HEADER]: 'true' } : {};
      const typed = { ...headers, ...metadata, 'content-type': 'application/octet-stream' };
      await send({ method: 'PUT', object: { bucket: null, key }, headers: typed, bytes: content.bytes, body }, attempt);
    },
    async putPart(key, uploadId, number, content, attempt) {
      const query = `partNumber=${number}&uploadId=${encode(uploadId)}`;
      const { headers, body, checksum } = encoded(content);
      const object = { bucket: null, key };
      const response = await send({ method: 'PUT', object, query, headers, bytes: content.bytes, body }, attempt);
      return { number, etag: response.get('etag') ?? '', crc32: checksum() };
    },
    async get(object, { first, last }, onChunk, attempt) {
      const condition: Headers = object.etag === undefined ? {} : { 'if-match': object.etag };
      const range: Headers = last < first ? {} : { range: `bytes=${first}-${last}` };
      const headers = { ...condition, ...range, [PAYLOAD]: 'UNSIGNED-PAYLOAD' };
      const response = await send({ method: 'GET', object, headers, bytes: last + 1 - first, onChunk }, attempt);
      return response.get(EXECUTABLE_HEADER) === 'true';
    },
  };
}

/** A checksum in a trailer needs only one pass over the file. The encoding is `aws-chunked`, with a single chunk. */
function encoded({ bytes, sha256, pieces }: Body): { headers: Headers; body: Iterator<Buffer>; checksum(): string } {
  let crc = 0;
  const checksum = (): string => crc32Text(crc);
  if (sha256 !== undefined)
    return { headers: { 'content-length': String(bytes), [PAYLOAD]: sha256 }, body: pieces, checksum };
  const start = bytes === 0 ? '' : `${bytes.toString(16)}\r\n`;
  const end = (): string => `${bytes === 0 ? '' : '\r\n'}0\r\n${CHECKSUM}:${checksum()}\r\n\r\n`;
  function* body(): Generator<Buffer> {
    yield Buffer.from(start);
    for (const piece of pieces) {
      crc = crc32(piece, crc);
      yield piece;
    }
    yield Buffer.from(end());
  }
  const headers = {
    'content-encoding': 'aws-chunked',
    'content-length': String(start.length + bytes + end().length),
    'x-amz-decoded-content-length': String(bytes),
    'x-amz-trailer': CHECKSUM,
    [PAYLOAD]: 'STREAMING-UNSIGNED-PAYLOAD-TRAILER',
  };
  return { headers, body: body(), checksum };
}

/** Signature Version 4. The signer of the SDK is asynchronous, and needs more CPU than the rest of a small request. */
function signedHeaders(request: ObjectRequest, path: string, access: BucketAccess): string[] {
  const { method, query = '' } = request;
  const { accessKeyId, secretAccessKey, sessionToken } = access;
  const time = new Date(Date.now() + access.clockOffsetMs).toISOString().replace(/[-:]|\.\d+/g, '');
  const headers: Record<string, string> = {
    ...request.headers,
    ...(sessionToken === undefined ? {} : { 'x-amz-security-token': sessionToken }),
    host: access.port === undefined ? access.hostname : `${access.hostname}:${access.port}`,
    'x-amz-date': time,
  };
  const names = Object.keys(headers).sort();
  const lines = names.map((name) => `${name}:${headers[name]}`);
  const canonical = [method, path, query, ...lines, '', names.join(';'), headers[PAYLOAD]].join('\n');
  const scope = `${time.slice(0, 8)}/${access.region}/s3/aws4_request`;
  const text = ['AWS4-HMAC-SHA256', time, scope, createHash('sha256').update(canonical).digest('hex')].join('\n');
  const signature = hmac(signingKey(secretAccessKey, scope), text).toString('hex');
  const fields = `Credential=${accessKeyId}/${scope}, SignedHeaders=${names.join(';')}, Signature=${signature}`;
  return [...lines, `authorization:AWS4-HMAC-SHA256 ${fields}`, `user-agent:synkti/${VERSION}`];
}

let lastKey: { readonly secret: string; readonly scope: string; readonly key: Buffer } | null = null;

function signingKey(secret: string, scope: string): Buffer {
  if (lastKey?.secret !== secret || lastKey.scope !== scope) {
    lastKey = { secret, scope, key: scope.split('/').reduce(hmac, Buffer.from(`AWS4${secret}`)) };
  }
  return lastKey.key;
}

const hmac = (key: Buffer, text: string): Buffer => createHmac('sha256', key).update(text).digest();

/** Signatures also encode the five characters that `encodeURIComponent` keeps. */
const encode = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`);

/** A checksum in S3's format: four bytes in big-endian order, encoded as base64. */
export function crc32Text(crc: number): string {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(crc);
  return bytes.toString('base64');
}
