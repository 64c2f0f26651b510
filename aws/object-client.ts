/**
 * The three S3 requests that carry the contents of files. They bypass the SDK, which needs several times the CPU for
 * each request and holds whole bodies in memory. The SDK still finds the address and the credentials: see
 * bucket-access.ts. The caller retries.
 */
import type { IncomingHttpHeaders } from 'node:http';
import { crc32 } from 'node:zlib';
import { SignatureV4 } from '@smithy/signature-v4';
import type { BucketAccess } from './bucket-access.ts';
import { Connections } from './connections.ts';
import { Sha256 } from './sha256.ts';
import { VERSION } from './version.ts';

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
  readonly query?: Readonly<Record<string, string>>;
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

  async function send(request: ObjectRequest, { signal, stallMs }: Attempt): Promise<IncomingHttpHeaders> {
    const { method, object, query = {}, bytes, body, onChunk } = request;
    const access = accessTo(object.bucket);
    const path = access.path + object.key.split('/').map(encode).join('/');
    const parameters = Object.entries(query).map(([name, value]) => `${name}=${encode(value)}`);
    const target = parameters.length === 0 ? path : `${path}?${parameters.join('&')}`;
    const signed = await signedHeaders(request, path, access);
    let errorText = '';
    function onBody(bytes: Buffer, status: number): void {
      if (status < 300) onChunk?.(bytes);
      else if (errorText.length < MAX_ERROR_TEXT) errorText += bytes.toString('utf8');
    }
    const exchange = { method, path: target, headers: signed, body, onBody, bytes, stallMs };
    const { statusCode: status = 0, headers } = await connections.send(access, exchange, signal);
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
      const query = { partNumber: String(number), uploadId };
      const { headers, body, checksum } = encoded(content);
      const object = { bucket: null, key };
      const response = await send({ method: 'PUT', object, query, headers, bytes: content.bytes, body }, attempt);
      return { number, etag: response.etag ?? '', crc32: checksum() };
    },
    async get(object, { first, last }, onChunk, attempt) {
      const condition: Headers = object.etag === undefined ? {} : { 'if-match': object.etag };
      const range: Headers = last < first ? {} : { range: `bytes=${first}-${last}` };
      const headers = { ...condition, ...range, [PAYLOAD]: 'UNSIGNED-PAYLOAD' };
      const response = await send({ method: 'GET', object, headers, bytes: last + 1 - first, onChunk }, attempt);
      return response[EXECUTABLE_HEADER] === 'true';
    },
  };
}

/** A checksum in a trailer needs only one pass over the file. The encoding is `aws-chunked`, with a single chunk. */
function encoded({ bytes, pieces }: Body): { headers: Headers; body: Iterator<Buffer>; checksum(): string } {
  let crc = 0;
  const checksum = (): string => crc32Text(crc);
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

/** Each access has a signer of its own, because a new access has new credentials. */
const signers = new WeakMap<BucketAccess, SignatureV4>();

async function signedHeaders(request: ObjectRequest, path: string, access: BucketAccess): Promise<Headers> {
  const { hostname, port, region, accessKeyId, secretAccessKey, sessionToken } = access;
  const credentials = { accessKeyId, secretAccessKey, ...(sessionToken !== undefined && { sessionToken }) };
  const signer =
    signers.get(access) ??
    // S3 wants the path as it is sent, without a second encoding.
    new SignatureV4({ service: 's3', region, credentials, sha256: Sha256, uriEscapePath: false });
  signers.set(access, signer);
  const { method, query = {} } = request;
  const headers = { ...request.headers, host: port === undefined ? hostname : `${hostname}:${port}` };
  const signingDate = new Date(Date.now() + access.clockOffsetMs);
  const signed = await signer.sign({ method, protocol: 'https:', hostname, path, query, headers }, { signingDate });
  return { ...signed.headers, 'user-agent': `synkti/${VERSION}` };
}

/** Signatures also encode the five characters that `encodeURIComponent` keeps. */
const encode = (text: string): string =>
  encodeURIComponent(text).replace(/[!'()*]/g, (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`);

/** A checksum in S3's format: four bytes in big-endian order, encoded as base64. */
export function crc32Text(crc: number): string {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(crc);
  return bytes.toString('base64');
}
