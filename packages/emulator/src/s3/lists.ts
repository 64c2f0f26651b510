import type { WireRequest, WireResponse } from '../wire/service.ts';
import type { XmlObject } from '../wire/xml.ts';
import { queryInteger, quoted, type S3Call } from './request.ts';
import { s3Error, xmlResponse } from './response.ts';
import { compareKeys, firstIndex } from './store.ts';

/** Parameters of a listing. */
interface ListQuery {
  readonly prefix: string;
  /** Empty for none. */
  readonly delimiter: string;
  /** Starts after this key or common prefix; empty for the beginning. */
  readonly after: string;
  /** Maximum number of keys and common prefixes. */
  readonly maxKeys: number;
}

interface ListPage {
  readonly keys: readonly string[];
  readonly commonPrefixes: readonly string[];
  /** The last key or common prefix of this page; null on the last page. */
  readonly next: string | null;
}

/** Returns one page of a listing. `sorted` contains the keys in S3's order of UTF-8 bytes. */
export function listPage(sorted: readonly string[], query: ListQuery): ListPage {
  const { prefix, delimiter, after, maxKeys } = query;
  const keys: string[] = [];
  const commonPrefixes: string[] = [];
  let last: string | null = null;
  for (let at = firstIndex(sorted, prefix); at < sorted.length; at++) {
    const key = sorted[at] ?? '';
    if (!key.startsWith(prefix)) break;
    const cut = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length);
    const entry = cut < 0 ? key : key.slice(0, cut + delimiter.length);
    // Skip all keys below a common prefix of the previous page.
    if (after !== '' && (compareKeys(key, after) <= 0 || (cut >= 0 && entry === after))) continue;
    if (entry === last) continue;
    if (keys.length + commonPrefixes.length >= maxKeys)
      return { keys, commonPrefixes, next: maxKeys === 0 ? null : last };
    last = entry;
    if (cut < 0) keys.push(key);
    else commonPrefixes.push(entry);
  }
  return { keys, commonPrefixes, next: null };
}

export function listBuckets({ store, request }: S3Call): WireResponse {
  const prefix = request.query.get('prefix') ?? '';
  const after = fromToken(request);
  const found = [...store.buckets.values()]
    .filter(({ name }) => name.startsWith(prefix) && name > after)
    .sort((a, b) => compareKeys(a.name, b.name));
  const buckets = found.slice(0, queryInteger(request, 'max-buckets', 10_000, 1, 10_000));
  const last = buckets.at(-1);
  return xmlResponse('ListAllMyBucketsResult', {
    Owner: OWNER,
    Prefix: prefix === '' ? undefined : prefix,
    Buckets: { Bucket: buckets.map(({ name, createdMs }) => ({ Name: name, CreationDate: new Date(createdMs) })) },
    ContinuationToken: buckets.length < found.length && last !== undefined ? toToken(last.name) : undefined,
  });
}

const OWNER: XmlObject = {
  ID: '0000000000000000000000000000000000000000000000000000000000000000',
  DisplayName: 'local',
};

export function listObjectsV2(call: S3Call): WireResponse {
  const { query } = call.request;
  const startAfter = query.get('start-after') ?? '';
  const token = query.get('continuation-token');
  const owner = query.get('fetch-owner') === 'true' ? OWNER : undefined;
  const { contents, next, encode, ...page } = listed(
    call,
    token === null ? startAfter : fromToken(call.request),
    owner,
  );
  return xmlResponse('ListBucketResult', {
    ...page,
    KeyCount: contents.length + page.CommonPrefixes.length,
    ContinuationToken: token ?? undefined,
    NextContinuationToken: next === null ? undefined : toToken(next),
    StartAfter: startAfter === '' ? undefined : encode(startAfter),
    Contents: contents,
  });
}

/** Version 1 of the operation. */
export function listObjects(call: S3Call): WireResponse {
  const marker = call.request.query.get('marker') ?? '';
  const { contents, next, encode, ...page } = listed(call, marker, OWNER);
  return xmlResponse('ListBucketResult', {
    ...page,
    Marker: encode(marker),
    // Without a delimiter, clients use the last key instead.
    NextMarker: next === null || page.Delimiter === undefined ? undefined : encode(next),
    Contents: contents,
  });
}

/** Buckets keep one version of each object, with the ID `null`. */
export function listObjectVersions(call: S3Call): WireResponse {
  const marker = call.request.query.get('key-marker') ?? '';
  const { contents, next, encode, ...page } = listed(call, marker, OWNER);
  return xmlResponse('ListVersionsResult', {
    ...page,
    KeyMarker: encode(marker),
    ...(next === null ? {} : { NextKeyMarker: encode(next), NextVersionIdMarker: 'null' }),
    Version: contents.map((one) => ({ ...one, VersionId: 'null', IsLatest: true })),
  });
}

/** Returns one page of a bucket, with the elements that all listings have. */
function listed({ bucket, request }: S3Call, after: string, owner: XmlObject | undefined) {
  const { query } = request;
  const encodingType = query.get('encoding-type') ?? undefined;
  if (encodingType !== undefined && encodingType !== 'url') {
    throw s3Error('InvalidArgument', 'Invalid Encoding Method specified in Request');
  }
  /** Percent-encodes all characters except slashes. */
  const encode = (key: string): string =>
    encodingType === undefined ? key : encodeURIComponent(key).replaceAll('%2F', '/');
  const prefix = query.get('prefix') ?? '';
  const delimiter = query.get('delimiter') ?? '';
  const maxKeys = Math.min(1000, queryInteger(request, 'max-keys', 1000, 0, 2_147_483_647));
  const { keys, commonPrefixes, next } = listPage(bucket.sorted, { prefix, delimiter, maxKeys, after });
  const contents = keys.flatMap((key) => {
    const object = bucket.objects.get(key);
    if (object === undefined) return [];
    return [
      {
        Key: encode(key),
        // S3 stores times in whole seconds.
        LastModified: new Date(Math.floor(object.modifiedMs / 1_000) * 1_000),
        ETag: quoted(object.etag),
        ChecksumAlgorithm: object.checksum?.algorithm.toUpperCase(),
        ChecksumType: object.checksum?.type,
        Size: object.size,
        Owner: owner,
        StorageClass: 'STANDARD',
      },
    ];
  });
  return {
    Name: bucket.name,
    Prefix: encode(prefix),
    Delimiter: delimiter === '' ? undefined : encode(delimiter),
    MaxKeys: maxKeys,
    EncodingType: encodingType,
    IsTruncated: next !== null,
    CommonPrefixes: commonPrefixes.map((one) => ({ Prefix: encode(one) })),
    contents,
    next,
    encode,
  };
}

export function listMultipartUploads({ bucket, request }: S3Call): WireResponse {
  const prefix = request.query.get('prefix') ?? '';
  const maxUploads = queryInteger(request, 'max-uploads', 1000, 1, 1000);
  const keyMarker = request.query.get('key-marker') ?? '';
  const idMarker = request.query.get('upload-id-marker') ?? '';
  const uploads = [...bucket.uploads.values()]
    .filter((one) => one.key.startsWith(prefix))
    .sort((a, b) => compareKeys(a.key, b.key) || compareKeys(a.id, b.id))
    .filter(({ key, id }) => {
      if (keyMarker === '') return true;
      const order = compareKeys(key, keyMarker);
      return order > 0 || (order === 0 && idMarker !== '' && compareKeys(id, idMarker) > 0);
    });
  const shown = uploads.slice(0, maxUploads);
  const last = uploads.length > maxUploads ? shown.at(-1) : undefined;
  return xmlResponse('ListMultipartUploadsResult', {
    Bucket: bucket.name,
    KeyMarker: keyMarker,
    UploadIdMarker: idMarker,
    NextKeyMarker: last?.key,
    NextUploadIdMarker: last?.id,
    Prefix: prefix,
    MaxUploads: maxUploads,
    IsTruncated: last !== undefined,
    Upload: shown.map(({ key, id, startedMs }) => ({
      Key: key,
      UploadId: id,
      Owner: OWNER,
      StorageClass: 'STANDARD',
      Initiated: new Date(startedMs),
    })),
  });
}

const toToken = (entry: string): string => Buffer.from(entry).toString('base64url');

/** Returns the entry after which the page begins; empty for the first page. */
function fromToken({ query }: WireRequest): string {
  const token = query.get('continuation-token');
  if (token === null) return '';
  const entry = Buffer.from(token, 'base64url').toString('utf8');
  if (toToken(entry) !== token || entry === '') {
    throw s3Error('InvalidArgument', 'The continuation token provided is incorrect');
  }
  return entry;
}
