import { createHash } from 'node:crypto';
import type { WireRequest, WireResponse } from '../wire/service.ts';
import { loadBlobs, readBlobs } from './blobs.ts';
import { checksumOf } from './checksums.ts';
import { bare, byteRange, readDecision, UNCONDITIONAL, writeCondition } from './conditions.ts';
import {
  type BucketAndKey,
  bucketAndKeyOf,
  checksumHeaders,
  keptHeaders,
  namedAlgorithm,
  parseXml,
  quoted,
  records,
  refuseUnknown,
  type S3Call,
  textOf,
  verifiedChecksum,
} from './request.ts';
import { notImplemented, s3Error, xmlResponse } from './response.ts';
import type { StoredObject } from './store.ts';

export const md5Hex = (data: Buffer): string => createHash('md5').update(data).digest('hex');

/** GetObject and HeadObject. */
export function readObject({ store, bucket, key, request }: S3Call): WireResponse {
  const object = store.object(bucket, key);
  const decision = readDecision(request.headers, object);
  const identity = {
    etag: quoted(object.etag),
    'last-modified': new Date(object.modifiedMs).toUTCString(),
    ...responseOverrides(object, request),
  };
  if (decision === 'not-modified') return { status: 304, headers: identity };
  if (decision === 'failed') {
    throw s3Error('PreconditionFailed', 'At least one of the pre-conditions you specified did not hold');
  }
  if (request.query.has('partNumber')) throw notImplemented('reading one part of an object');
  const range = byteRange(request.headers.range, object.size);
  const length = range === null ? object.size : range.last - range.first + 1;
  const checked = request.headers['x-amz-checksum-mode']?.toUpperCase() === 'ENABLED' && range === null;
  const headers: Record<string, string> = {
    ...identity,
    'accept-ranges': 'bytes',
    'content-length': String(length),
    ...(checked ? checksumHeaders(object.checksum) : {}),
  };
  if (range !== null) headers['content-range'] = `bytes ${range.first}-${range.last}/${object.size}`;
  const status = range === null ? 200 : 206;
  if (request.method === 'HEAD' || length === 0) return { status, headers };
  return { status, headers, body: readBlobs(object.blobs, range?.first ?? 0, range?.last ?? object.size - 1) };
}

/** Returns the stored headers, with changes by parameters such as `response-content-type=`. */
function responseOverrides(object: StoredObject, request: WireRequest): Record<string, string> {
  const headers: Record<string, string> = { ...object.headers };
  for (const [name, value] of request.query) {
    if (/^response-(content-(type|language|encoding|disposition)|cache-control|expires)$/.test(name)) {
      headers[name.slice('response-'.length)] = value;
    }
  }
  return headers;
}

export async function putObject({ store, bucket, key, request, now, changed }: S3Call): Promise<WireResponse> {
  const { headers, body } = request;
  refuseUnknown(headers);
  const kept = keptHeaders(headers);
  const checksum = verifiedChecksum(headers, body);
  const intent = store.begin(bucket, key, writeCondition(headers));
  let stored: StoredObject;
  try {
    const blob = await store.blobs.put(body);
    try {
      const version = { etag: md5Hex(body), modifiedMs: now(), headers: kept, checksum };
      stored = store.commit(bucket, intent, { ...version, blobs: [blob] });
    } catch (error) {
      store.blobs.release([blob]);
      throw error;
    }
  } finally {
    store.abandon(bucket, intent);
  }
  changed('put', stored);
  return { status: 200, headers: { etag: quoted(stored.etag), ...checksumHeaders(checksum) } };
}

export function deleteObject({ store, bucket, key, request, changed }: S3Call): WireResponse {
  const removed = store.remove(bucket, key, { ...UNCONDITIONAL, ifMatch: bare(request.headers['if-match']) });
  if (removed !== null) changed('deleted', removed);
  return { status: 204 };
}

/** DeleteObjects: handles each key separately, with one response for all. */
export function deleteObjects({ store, bucket, request, changed }: S3Call): WireResponse {
  verifiedChecksum(request.headers, request.body);
  const root = parseXml(request.body, 'Delete');
  const wanted = records(root, 'Object');
  if (wanted.length === 0 || wanted.length > 1000) {
    throw s3Error('MalformedXML', 'The XML you provided must name 1 to 1000 objects');
  }
  const deleted: { Key: string }[] = [];
  const failed: { Key: string; Code: string; Message: string }[] = [];
  for (const one of wanted) {
    const key = textOf(one, 'Key') ?? '';
    try {
      const removed = store.remove(bucket, key, { ...UNCONDITIONAL, ifMatch: bare(textOf(one, 'ETag')) });
      if (removed !== null) changed('deleted', removed);
      deleted.push({ Key: key });
    } catch (error) {
      const { code, message } = error as { code: string; message: string };
      failed.push({ Key: key, Code: code, Message: message });
    }
  }
  const quiet = textOf(root, 'Quiet') === 'true';
  return xmlResponse('DeleteResult', { Deleted: quiet ? [] : deleted, Error: failed });
}

/** Returns the object that CopyObject or UploadPartCopy reads, and its bucket and key. */
export function copySourceOf({ store, request: { headers } }: S3Call): { source: BucketAndKey; from: StoredObject } {
  const source = bucketAndKeyOf(
    `/${(headers['x-amz-copy-source'] ?? '').replace(/^\//, '').replace(/\?versionId=.*$/, '')}`,
  );
  if (source.bucket === null || source.key === null) {
    throw s3Error('InvalidArgument', 'Copy Source must mention the source bucket and key: sourcebucket/sourcekey');
  }
  const from = store.object(store.bucket(source.bucket), source.key);
  if (readDecision(headers, from, 'x-amz-copy-source-') !== 'ok') {
    throw s3Error('PreconditionFailed', 'At least one of the pre-conditions you specified did not hold');
  }
  return { source, from };
}

export async function copyObject(call: S3Call): Promise<WireResponse> {
  const { store, bucket, key, request, now, changed } = call;
  const { headers } = request;
  refuseUnknown(headers);
  const { source, from } = copySourceOf(call);
  const replace = headers['x-amz-metadata-directive'] === 'REPLACE';
  if (source.bucket === bucket.name && source.key === key && !replace) {
    throw s3Error('InvalidRequest', 'This copy request is illegal because it is trying to copy an object to itself');
  }
  const intent = store.begin(bucket, key, writeCondition(headers));
  // The copy shares the source's data. Retaining it before the wait keeps a concurrent deletion from freeing it.
  store.blobs.retain(from.blobs);
  try {
    // The copy of a multipart upload has one part, so its ETag is the MD5 of the whole object.
    const data = await loadBlobs(from.blobs);
    const algorithm = namedAlgorithm(headers) ?? from.checksum?.algorithm ?? 'crc64nvme';
    const value = checksumOf(algorithm, data).toString('base64');
    const stored = store.commit(bucket, intent, {
      blobs: from.blobs,
      etag: md5Hex(data),
      modifiedMs: now(),
      headers: replace ? keptHeaders(headers) : from.headers,
      checksum: { algorithm, value, type: 'FULL_OBJECT' },
    });
    changed('put', stored);
    return xmlResponse('CopyObjectResult', {
      LastModified: new Date(stored.modifiedMs),
      ETag: quoted(stored.etag),
      [`Checksum${algorithm.toUpperCase()}`]: value,
      ChecksumType: 'FULL_OBJECT',
    });
  } catch (error) {
    store.blobs.release(from.blobs);
    throw error;
  } finally {
    store.abandon(bucket, intent);
  }
}
