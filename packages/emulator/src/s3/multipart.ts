import { createHash, randomBytes } from 'node:crypto';
import { MIB } from '@synkti/core/units';
import type { WireResponse } from '../wire/service.ts';
import { readBlobs, sizeOf } from './blobs.ts';
import { checksumOf, compositeChecksum } from './checksums.ts';
import { bare, byteRange, writeCondition } from './conditions.ts';
import { copySourceOf, md5Hex } from './objects.ts';
import {
  keptHeaders,
  namedAlgorithm,
  parseXml,
  queryInteger,
  quoted,
  records,
  refuseUnknown,
  type S3Call,
  textOf,
  verifiedChecksum,
} from './request.ts';
import { notImplemented, s3Error, xmlResponse } from './response.ts';
import type { Part, StoredObject, Upload } from './store.ts';

/** Minimum size of all parts except the last. */
const MIN_PART_BYTES = 5 * MIB;
const MAX_PARTS = 10_000;

const idOf = ({ request }: S3Call): string => request.query.get('uploadId') ?? '';

export function createUpload({ store, bucket, key, request: { headers }, now }: S3Call): WireResponse {
  refuseUnknown(headers);
  const algorithm = namedAlgorithm(headers);
  if (headers['x-amz-checksum-type']?.toUpperCase() === 'FULL_OBJECT') {
    throw notImplemented('full-object checksums of multipart uploads');
  }
  const id = randomBytes(24).toString('base64url');
  store.addUpload(bucket, { id, key, startedMs: now(), headers: keptHeaders(headers), algorithm, parts: new Map() });
  const answer = xmlResponse('InitiateMultipartUploadResult', { Bucket: bucket.name, Key: key, UploadId: id });
  if (algorithm === null) return answer;
  const named = { 'x-amz-checksum-algorithm': algorithm.toUpperCase(), 'x-amz-checksum-type': 'COMPOSITE' };
  return { ...answer, headers: { ...answer.headers, ...named } };
}

async function copiedRange(call: S3Call): Promise<Buffer> {
  const { blobs } = copySourceOf(call).from;
  const size = sizeOf(blobs);
  const { first, last } = byteRange(call.request.headers['x-amz-copy-source-range'], size) ?? {
    first: 0,
    last: size - 1,
  };
  const data = readBlobs(blobs, first, last);
  return Buffer.isBuffer(data) ? data : Buffer.concat(await data.toArray());
}

/** UploadPart and UploadPartCopy. */
export async function uploadPart(call: S3Call): Promise<WireResponse> {
  const { store, bucket, key, request, now } = call;
  const id = idOf(call);
  const upload = store.upload(bucket, key, id);
  const number = queryInteger(request, 'partNumber', 0, 1, MAX_PARTS);
  if (number === 0) throw s3Error('InvalidArgument', 'Part number must be an integer between 1 and 10000, inclusive');
  const isCopy = request.headers['x-amz-copy-source'] !== undefined;
  const body = isCopy ? await copiedRange(call) : request.body;
  const algorithm = upload.algorithm ?? 'crc64nvme';
  const checksum = isCopy
    ? { algorithm, value: checksumOf(algorithm, body).toString('base64') }
    : verifiedChecksum(request.headers, body);
  if (upload.algorithm !== null && checksum.algorithm !== upload.algorithm) {
    throw s3Error('InvalidRequest', `Checksum Type mismatch occurred, expected checksum Type: ${upload.algorithm}`);
  }
  const blob = await store.blobs.put(body);
  // The upload may have been completed or aborted during the wait. The second lookup then throws NoSuchUpload.
  if (bucket.uploads.get(id) !== upload) {
    store.blobs.release([blob]);
    store.upload(bucket, key, id);
  }
  const before = upload.parts.get(number);
  if (before !== undefined) store.blobs.release([before.blob]);
  const etag = md5Hex(body);
  const value = upload.algorithm === null ? null : checksum.value;
  upload.parts.set(number, { number, blob, etag, modifiedMs: now(), checksum: value });
  if (isCopy) {
    const result = value === null ? {} : { [`Checksum${algorithm.toUpperCase()}`]: value };
    return xmlResponse('CopyPartResult', { LastModified: new Date(now()), ETag: quoted(etag), ...result });
  }
  const named = upload.algorithm === null ? {} : { [`x-amz-checksum-${upload.algorithm}`]: checksum.value };
  return { status: 200, headers: { etag: quoted(etag), ...named } };
}

export function completeUpload(call: S3Call): WireResponse {
  const { store, bucket, key, request, now, changed } = call;
  const id = idOf(call);
  // For a repeated call, S3 returns the same object or NoSuchUpload. Here the result depends on whether the object
  // still exists.
  const completed = store.completedObject(bucket, key, id);
  if (completed !== null) return completion(bucket.name, completed);
  const upload = store.upload(bucket, key, id);
  const parts = chosenParts(upload, request.body);
  const md5s = Buffer.concat(parts.map((part) => Buffer.from(part.etag, 'hex')));
  const etag = `${createHash('md5').update(md5s).digest('hex')}-${parts.length}`;
  const checksum =
    upload.algorithm === null
      ? null
      : compositeChecksum(
          upload.algorithm,
          parts.map((part) => part.checksum ?? ''),
        );
  const blobs = parts.map((part) => part.blob);
  // The object refers to the data of its parts, without a copy. So the condition is evaluated in the same step, and a
  // failed one does not change the upload.
  const intent = store.begin(bucket, key, writeCondition(request.headers));
  store.blobs.retain(blobs);
  let stored: StoredObject;
  try {
    stored = store.commit(bucket, intent, {
      blobs,
      etag,
      modifiedMs: now(),
      headers: upload.headers,
      checksum,
    });
  } catch (error) {
    store.blobs.release(blobs);
    throw error;
  }
  store.completeUpload(bucket, id, stored);
  changed('put', stored);
  return completion(bucket.name, stored);
}

const completion = (bucketName: string, { key, etag, checksum }: StoredObject): WireResponse =>
  xmlResponse('CompleteMultipartUploadResult', {
    Location: `/${bucketName}/${key}`,
    Bucket: bucketName,
    Key: key,
    ETag: quoted(etag),
    ...(checksum === null
      ? {}
      : { [`Checksum${checksum.algorithm.toUpperCase()}`]: checksum.value, ChecksumType: checksum.type }),
  });

function chosenParts(upload: Upload, body: Buffer): Part[] {
  const listed = records(parseXml(body, 'CompleteMultipartUpload'), 'Part');
  if (listed.length === 0) throw s3Error('MalformedXML', 'You must specify at least one part');
  let before = 0;
  const parts = listed.map((one) => {
    const number = Number(textOf(one, 'PartNumber'));
    if (!(number > before)) {
      throw s3Error('InvalidPartOrder', 'The list of parts was not in ascending order.');
    }
    before = number;
    const part = upload.parts.get(number);
    const checksum = upload.algorithm === null ? undefined : textOf(one, `Checksum${upload.algorithm.toUpperCase()}`);
    if (
      part === undefined ||
      bare(textOf(one, 'ETag')) !== part.etag ||
      (checksum !== undefined && checksum !== part.checksum)
    ) {
      throw s3Error('InvalidPart', 'One or more of the specified parts could not be found.', {
        PartNumber: String(number),
      });
    }
    return part;
  });
  const small = parts.slice(0, -1).find((part) => part.blob.size < MIN_PART_BYTES);
  if (small !== undefined) {
    throw s3Error('EntityTooSmall', 'Your proposed upload is smaller than the minimum allowed size', {
      PartNumber: String(small.number),
    });
  }
  return parts;
}

export function abortUpload(call: S3Call): WireResponse {
  const { store, bucket, key } = call;
  store.dropUpload(bucket, store.upload(bucket, key, idOf(call)).id);
  return { status: 204 };
}

export function listParts(call: S3Call): WireResponse {
  const { store, bucket, key, request } = call;
  const upload = store.upload(bucket, key, idOf(call));
  const after = queryInteger(request, 'part-number-marker', 0, 0, MAX_PARTS);
  const maxParts = queryInteger(request, 'max-parts', 1000, 1, 1000);
  const all = [...upload.parts.values()].sort((a, b) => a.number - b.number).filter((part) => part.number > after);
  const shown = all.slice(0, maxParts);
  return xmlResponse('ListPartsResult', {
    Bucket: bucket.name,
    Key: key,
    UploadId: upload.id,
    PartNumberMarker: after,
    NextPartNumberMarker: shown.at(-1)?.number,
    MaxParts: maxParts,
    IsTruncated: all.length > maxParts,
    ChecksumAlgorithm: upload.algorithm?.toUpperCase(),
    StorageClass: 'STANDARD',
    Part: shown.map((part) => ({
      PartNumber: part.number,
      LastModified: new Date(part.modifiedMs),
      ETag: quoted(part.etag),
      Size: part.blob.size,
      ...(upload.algorithm === null ? {} : { [`Checksum${upload.algorithm.toUpperCase()}`]: part.checksum }),
    })),
  });
}
