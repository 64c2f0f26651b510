import { createHash } from 'node:crypto';
import { MIB } from '@synkti/core/units';
import { XMLParser } from 'fast-xml-parser';
import { isObject, type JsonObject } from '../json.ts';
import type { WireRequest } from '../wire/service.ts';
import { CHECKSUM_ALGORITHMS, type Checksum, type ChecksumAlgorithm, checksumOf } from './checksums.ts';
import { notImplemented, s3Error } from './response.ts';
import type { Bucket, S3Store, StoredObject } from './store.ts';

/** One call of an operation. */
export interface S3Call {
  readonly store: S3Store;
  readonly request: WireRequest;
  readonly now: () => number;
  /** Name of the bucket in the request. */
  readonly name: string;
  /** Throws `NoSuchBucket` when it is read. */
  readonly bucket: Bucket;
  readonly key: string;
  /** Reports that the call stored or deleted an object. */
  readonly changed: (type: 'put' | 'deleted', object: StoredObject) => void;
}

/** The bucket and key of a request. Both are null for the service itself. */
export interface BucketAndKey {
  readonly bucket: string | null;
  readonly key: string | null;
}

/** @throws AwsError `InvalidURI`, `KeyTooLongError` */
export function bucketAndKeyOf(path: string): BucketAndKey {
  let decoded: string;
  try {
    decoded = decodeURIComponent(path.replace(/^\//, ''));
  } catch {
    throw s3Error('InvalidURI', "Couldn't parse the specified URI.");
  }
  if (decoded === '') return { bucket: null, key: null };
  const slash = decoded.indexOf('/');
  const bucket = slash < 0 ? decoded : decoded.slice(0, slash);
  const key = slash < 0 ? '' : decoded.slice(slash + 1);
  if (Buffer.byteLength(key) > 1024) throw s3Error('KeyTooLongError', 'Your key is too long');
  return { bucket, key: key === '' ? null : key };
}

/** Headers that are stored with an object and returned with it. */
const KEPT: readonly string[] = [
  'cache-control',
  'content-disposition',
  'content-encoding',
  'content-language',
  'content-type',
  'expires',
];

/** Headers that the emulator does not support. Ignoring them would change a request's meaning. */
const REFUSED: readonly string[] = [
  'x-amz-object-lock-mode',
  'x-amz-object-lock-retain-until-date',
  'x-amz-server-side-encryption-customer-algorithm',
  'x-amz-tagging',
  'x-amz-website-redirect-location',
  'x-amz-write-offset-bytes',
];

type Headers = Readonly<Record<string, string>>;

export function refuseUnknown(headers: Headers): void {
  const refused = REFUSED.find((name) => headers[name] !== undefined);
  if (refused !== undefined) throw notImplemented(`the header ${refused}`);
  const storageClass = headers['x-amz-storage-class'];
  if (storageClass !== undefined && storageClass !== 'STANDARD') throw notImplemented(`storage class ${storageClass}`);
}

/**
 * Rejects parameters that an operation does not read. Signatures, the SDKs' own `x-id`, response headers, and the only
 * version of an object are always accepted.
 *
 * @throws AwsError `NotImplemented`
 */
export function refuseQuery(query: URLSearchParams, read: string): void {
  const known = read.split(' ');
  const fine = (name: string): boolean =>
    known.includes(name) ||
    /^(x-amz-|x-id$|response-)/i.test(name) ||
    (name === 'versionId' && query.get(name) === 'null');
  const unread = [...query.keys()].find((name) => !fine(name));
  if (unread !== undefined) throw notImplemented(`the parameter ${unread.slice(0, 80)}`);
}

/** Returns the headers of a write to store. @throws AwsError `MetadataTooLarge` */
export function keptHeaders(headers: Headers): Record<string, string> {
  const kept: Record<string, string> = {};
  let metadata = 0;
  for (const [name, value] of Object.entries(headers)) {
    if (name.startsWith('x-amz-meta-')) {
      metadata += name.length - 'x-amz-meta-'.length + Buffer.byteLength(value);
      kept[name] = value;
    } else if (KEPT.includes(name)) kept[name] = value;
  }
  if (metadata > 2048)
    throw s3Error('MetadataTooLarge', 'Your metadata headers exceed the maximum allowed metadata size');
  kept['content-type'] ??= 'binary/octet-stream';
  return kept;
}

/** Returns the checksum in the headers of a request. @throws AwsError `InvalidRequest` when there are several. */
function namedChecksum(headers: Headers): { algorithm: ChecksumAlgorithm; value: string } | null {
  const named = CHECKSUM_ALGORITHMS.flatMap((algorithm) => {
    const value = headers[`x-amz-checksum-${algorithm}`];
    return value === undefined ? [] : [{ algorithm, value }];
  });
  if (named.length > 1) throw s3Error('InvalidRequest', 'Expecting a single x-amz-checksum- header');
  return named[0] ?? null;
}

/** Returns the requested algorithm; null when there is none. */
export function namedAlgorithm(headers: Headers): ChecksumAlgorithm | null {
  const name = (headers['x-amz-checksum-algorithm'] ?? headers['x-amz-sdk-checksum-algorithm'])?.toLowerCase();
  if (name === undefined) return null;
  const found = CHECKSUM_ALGORITHMS.find((one) => one === name);
  if (found === undefined) throw s3Error('InvalidRequest', `Checksum algorithm ${name.slice(0, 40)} is not known`);
  return found;
}

/**
 * Verifies a body against all digests of the request (Content-MD5, checksum header, or trailer), and returns its
 * checksum. Without a requested algorithm, S3 uses CRC64NVME.
 *
 * @throws AwsError `BadDigest`
 */
export function verifiedChecksum(headers: Headers, body: Buffer): Checksum {
  const md5 = headers['content-md5'];
  if (md5 !== undefined && createHash('md5').update(body).digest('base64') !== md5) {
    throw s3Error('BadDigest', 'The Content-MD5 you specified did not match what we received.');
  }
  const named = namedChecksum(headers);
  const algorithm = named?.algorithm ?? namedAlgorithm(headers) ?? 'crc64nvme';
  const value = checksumOf(algorithm, body).toString('base64');
  if (named !== null && named.value !== value) {
    throw s3Error('BadDigest', `The ${algorithm.toUpperCase()} you specified did not match the calculated checksum.`);
  }
  return { algorithm, value, type: 'FULL_OBJECT' };
}

export const checksumHeaders = (checksum: Checksum | null): Record<string, string> =>
  checksum === null
    ? {}
    : { [`x-amz-checksum-${checksum.algorithm}`]: checksum.value, 'x-amz-checksum-type': checksum.type };

/** Reads a number from the query. @throws AwsError `InvalidArgument` */
export function queryInteger(request: WireRequest, name: string, fallback: number, min: number, max: number): number {
  const text = request.query.get(name);
  if (text === null || text === '') return fallback;
  const value = Number(text);
  if (!/^\d{1,10}$/.test(text) || value < min || value > max) {
    throw s3Error('InvalidArgument', `${name} must be an integer between ${min} and ${max}`, {
      ArgumentName: name,
      ArgumentValue: text.slice(0, 40),
    });
  }
  return value;
}

export const quoted = (etag: string): string => `"${etag}"`;

const parser = new XMLParser({
  ignoreAttributes: true,
  ignoreDeclaration: true,
  parseTagValue: false,
  trimValues: false,
  isArray: (name) => name === 'Object' || name === 'Part' || name === 'Tag',
});

const MAX_XML = 2 * MIB;

/** Returns the root element of a request's XML, as nested records of strings. @throws AwsError `MalformedXML` */
export function parseXml(body: Buffer, root: string): JsonObject {
  const malformed = (): Error =>
    s3Error(
      'MalformedXML',
      'The XML you provided was not well-formed or did not validate against our published schema',
    );
  // S3 requests never need a DOCTYPE, and custom entities could exhaust memory.
  if (body.length > MAX_XML || body.includes('<!DOCTYPE')) throw malformed();
  let parsed: unknown;
  try {
    parsed = parser.parse(body.toString('utf8'));
  } catch {
    throw malformed();
  }
  const element = isObject(parsed) ? parsed[root] : undefined;
  if (!isObject(element)) throw malformed();
  return element;
}

/** Returns the records of a repeated element. */
export function records(element: JsonObject, name: string): JsonObject[] {
  const list = element[name];
  return Array.isArray(list) ? list.filter(isObject) : [];
}

export const textOf = (element: JsonObject, name: string): string | undefined => {
  const value = element[name];
  return typeof value === 'string' ? value : undefined;
};
