import { MIB } from '@synkti/core/units';
import { isObject } from '../json.ts';
import { AwsError } from '../wire/error.ts';
import type { Principal, Service, WireRequest, WireResponse } from '../wire/service.ts';
import { type Blob, BlobStore, loadBlobs } from './blobs.ts';
import { blobsFolder, type DurableObjects, FileJournal } from './journal.ts';
import { listBuckets, listMultipartUploads, listObjects, listObjectsV2, listObjectVersions } from './lists.ts';
import { abortUpload, completeUpload, createUpload, listParts, uploadPart } from './multipart.ts';
import { copyObject, deleteObject, deleteObjects, putObject, readObject } from './objects.ts';
import { type BucketAndKey, bucketAndKeyOf, parseXml, records, refuseQuery, type S3Call, textOf } from './request.ts';
import { errorResponse, notImplemented, S3Error, s3Error, xmlResponse } from './response.ts';
import { S3Store } from './store.ts';
import { Uplink } from './uplink.ts';

/**
 * S3's REST API. Conditional writes must work as in S3, but no maintained npm package supports them: s3rver (last
 * release 2021) and its forks ignore If-Match and If-None-Match of a PUT.
 */
interface S3Options {
  /** Directory for data that does not fit in memory. Created on demand. */
  readonly directory: string;
  /** If this is set, all data is in its folder instead. */
  readonly durable?: DurableObjects | undefined;
  /** Maximum memory for data, in bytes; default 64 MiB. */
  readonly memoryBytes?: number;
  /** Larger objects are stored in files, in bytes; default 1 MiB. */
  readonly inlineBytes?: number;
  /** Default Date.now. */
  readonly wallClock?: () => number;
  readonly onChange?: (change: ObjectChange) => void;
  /** Upload limit of each node, in bytes/s; null or absent for no limit. */
  readonly uploadBytesPerSecond?: number | null;
}

export interface ObjectChange {
  readonly type: 'put' | 'deleted';
  readonly bucket: string;
  readonly key: string;
  readonly size: number;
  readonly etag: string;
  readonly by: Principal;
  /** Wall clock. */
  readonly atMs: number;
  /** The bucket sends events to EventBridge. */
  readonly isAnnounced: boolean;
  /** The data that was stored or deleted; null when it is in a file. */
  readonly text: () => string | null;
}

interface ObjectView {
  readonly bucket: string;
  readonly key: string;
  readonly size: number;
  readonly etag: string;
  readonly modifiedMs: number;
}

export interface S3 {
  readonly service: Service;
  /** Does nothing when the bucket exists. @throws AwsError `InvalidBucketName` */
  createBucket(name: string): void;
  bucketNames(): string[];
  /** Sets whether the bucket sends events to EventBridge. */
  setEvents(bucket: string, sendsEvents: boolean): void;
  hasObject(bucket: string, key: string): boolean;
  /** Reads the data of an object. @throws AwsError */
  read(bucket: string, key: string): Promise<Buffer>;
  /** Deletes an object without an event, like a lifecycle rule. */
  remove(bucket: string, key: string): void;
  /** All objects, sorted by bucket and key. */
  objects(): ObjectView[];
}

export function createS3(options: S3Options): S3 {
  const now = options.wallClock ?? (() => Date.now());
  const { directory, durable, memoryBytes = 64 * MIB, inlineBytes = MIB } = options;
  const blobs = new BlobStore(
    durable ? blobsFolder(durable) : directory,
    memoryBytes,
    inlineBytes,
    durable !== undefined,
  );
  const store = new S3Store(blobs, durable && new FileJournal(durable));
  const uplinkOf = uplinks(options.uploadBytesPerSecond ?? null);
  const callOf = (request: WireRequest, { bucket, key }: BucketAndKey): S3Call => ({
    store,
    request,
    now,
    name: bucket ?? '',
    get bucket() {
      return store.bucket(this.name);
    },
    key: key ?? '',
    changed: (type, { key, size, etag, blobs }) =>
      options.onChange?.({
        type,
        bucket: bucket ?? '',
        key,
        size,
        etag,
        by: request.principal,
        atMs: now(),
        isAnnounced: type === 'put' && store.buckets.get(bucket ?? '')?.sendsEvents === true,
        text: () => joinedText(blobs),
      }),
  });
  const handle = async (request: WireRequest): Promise<WireResponse> => {
    const uplink = uplinkOf(request);
    if (uplink !== null) {
      const isGone = (): boolean => request.isGone?.() === true;
      await uplink.send(request.body.length, isGone);
      if (isGone()) throw s3Error('RequestTimeout', 'The connection ended before the whole body had arrived');
    }
    const place = bucketAndKeyOf(request.path);
    const operation = operationOf(request, place);
    if (operation === null) {
      const parameters = [...request.query.keys()].join('&').slice(0, 80);
      throw notImplemented(`${request.method} ${parameters} on this resource`);
    }
    const { when = '', reads = '', run } = operation[1];
    refuseQuery(request.query, `${when.split('=')[0]} ${reads}`);
    return run(callOf(request, place));
  };
  return {
    service: {
      name: 's3',
      actionOf: (request) => {
        try {
          return operationOf(request, bucketAndKeyOf(request.path))?.[0] ?? null;
        } catch {
          return null;
        }
      },
      error: errorResponse,
      handle: async (request) => {
        const response = await handle(request).catch((error) => {
          if (!(error instanceof AwsError)) throw error;
          const details = error instanceof S3Error ? error.details : {};
          const answer = errorResponse(error.status, error.code, error.message, details);
          // Clients use the status, because the response to HEAD has no body.
          return request.method === 'HEAD' ? { ...answer, body: '' } : answer;
        });
        // S3's own time in whole seconds. Clients use it to calculate the age of objects.
        return { ...response, headers: { ...response.headers, date: new Date(now()).toUTCString() } };
      },
    },
    createBucket: (name) => {
      if (!store.buckets.has(name)) store.createBucket(name, now());
    },
    setEvents: (bucket, sendsEvents) => {
      store.bucket(bucket).sendsEvents = sendsEvents;
    },
    bucketNames: () => [...store.buckets.keys()],
    hasObject: (bucket, key) => store.buckets.get(bucket)?.objects.has(key) ?? false,
    read: async (bucket, key) => loadBlobs(store.object(store.bucket(bucket), key).blobs),
    remove: (bucket, key) => void store.remove(store.bucket(bucket), key, { ifMatch: null, ifNoneMatch: null }),
    objects: () =>
      [...store.buckets.values()].flatMap(({ name: bucket, objects }) =>
        [...objects.values()].map(({ key, size, etag, modifiedMs }) => ({ bucket, key, size, etag, modifiedMs })),
      ),
  };
}

function joinedText(blobs: readonly Blob[]): string | null {
  const pieces = blobs.flatMap(({ data }) => (data === null ? [] : [data]));
  return pieces.length === blobs.length ? Buffer.concat(pieces).toString('utf8') : null;
}

interface Operation {
  readonly on: `${string} /${'' | 'bucket' | 'bucket/key'}`;
  /** The parameter or header that selects the operation. */
  readonly when?: string;
  /** Other parameters that the operation reads. The emulator rejects the rest, because they could be filters. */
  readonly reads?: string;
  readonly run: (call: S3Call) => WireResponse | Promise<WireResponse>;
}

const LISTED = 'prefix delimiter max-keys encoding-type';

/** All operations. The first one that matches a request counts. */
const OPERATIONS: Readonly<Record<string, Operation>> = {
  ListBuckets: { on: 'GET /', reads: 'prefix bucket-region max-buckets continuation-token', run: listBuckets },
  GetBucketTagging: { on: 'GET /bucket', when: 'tagging', run: getBucketTagging },
  GetBucketEncryption: { on: 'GET /bucket', when: 'encryption', run: getBucketEncryption },
  PutBucketTagging: { on: 'PUT /bucket', when: 'tagging', run: putBucketTagging },
  CreateBucket: { on: 'PUT /bucket', run: createBucket },
  HeadBucket: { on: 'HEAD /bucket', run: headBucket },
  DeleteBucket: { on: 'DELETE /bucket', run: deleteBucket },
  DeleteObjects: { on: 'POST /bucket', when: 'delete', run: deleteObjects },
  GetBucketLocation: { on: 'GET /bucket', when: 'location', run: getBucketLocation },
  ListObjectVersions: {
    on: 'GET /bucket',
    when: 'versions',
    reads: `${LISTED} key-marker version-id-marker`,
    run: listObjectVersions,
  },
  ListMultipartUploads: {
    on: 'GET /bucket',
    when: 'uploads',
    reads: 'prefix max-uploads key-marker upload-id-marker',
    run: listMultipartUploads,
  },
  ListObjectsV2: {
    on: 'GET /bucket',
    when: 'list-type=2',
    reads: `${LISTED} continuation-token start-after fetch-owner`,
    run: listObjectsV2,
  },
  ListObjects: { on: 'GET /bucket', reads: `${LISTED} marker`, run: listObjects },
  ListParts: { on: 'GET /bucket/key', when: 'uploadId', reads: 'part-number-marker max-parts', run: listParts },
  GetObject: { on: 'GET /bucket/key', reads: 'partNumber', run: readObject },
  HeadObject: { on: 'HEAD /bucket/key', reads: 'partNumber', run: readObject },
  UploadPart: { on: 'PUT /bucket/key', when: 'uploadId', reads: 'partNumber', run: uploadPart },
  CopyObject: { on: 'PUT /bucket/key', when: 'x-amz-copy-source', run: copyObject },
  PutObject: { on: 'PUT /bucket/key', run: putObject },
  AbortMultipartUpload: { on: 'DELETE /bucket/key', when: 'uploadId', run: abortUpload },
  DeleteObject: { on: 'DELETE /bucket/key', run: deleteObject },
  CreateMultipartUpload: { on: 'POST /bucket/key', when: 'uploads', run: createUpload },
  CompleteMultipartUpload: { on: 'POST /bucket/key', when: 'uploadId', run: completeUpload },
};

/** Parameters that select operations that the emulator lacks, apart from those above. */
const OTHER_OPERATIONS: readonly string[] =
  'accelerate acl analytics attributes cors encryption intelligent-tiering inventory legal-hold lifecycle logging metrics notification object-lock ownershipControls policy policyStatus publicAccessBlock replication requestPayment restore retention select tagging torrent versioning website'.split(
    ' ',
  );

/** Null for an unknown operation. */
function operationOf(
  { method, query, headers }: WireRequest,
  { bucket, key }: BucketAndKey,
): [string, Operation] | null {
  const place = `${method} ${bucket === null ? '/' : key === null ? '/bucket' : '/bucket/key'}`;
  const isSelected = (when: string): boolean => {
    const [name = '', value] = when.split('=');
    return value === undefined ? query.has(name) || headers[name] !== undefined : query.get(name) === value;
  };
  const found = Object.entries(OPERATIONS).find(
    ([, { on, when }]) => on === place && (when === undefined || isSelected(when)),
  );
  return OTHER_OPERATIONS.some((name) => query.has(name) && name !== found?.[1].when) ? null : (found ?? null);
}

function createBucket({ store, name, now }: S3Call): WireResponse {
  store.createBucket(name, now());
  return { status: 200, headers: { location: `/${name}` } };
}

function headBucket({ store, name, request }: S3Call): WireResponse {
  store.bucket(name);
  return { status: 200, headers: { 'x-amz-bucket-region': request.region } };
}

function deleteBucket({ store, name }: S3Call): WireResponse {
  store.deleteBucket(name);
  return { status: 204 };
}

function getBucketLocation({ store, name, request: { region } }: S3Call): WireResponse {
  store.bucket(name);
  // The oldest Region has an empty name.
  return xmlResponse('LocationConstraint', { '#text': region === 'us-east-1' ? '' : region });
}

function getBucketTagging({ bucket: { name, tags } }: S3Call): WireResponse {
  if (tags.size === 0) throw s3Error('NoSuchTagSet', 'The TagSet does not exist', { BucketName: name });
  return xmlResponse('Tagging', { TagSet: { Tag: [...tags].map(([Key, Value]) => ({ Key, Value })) } });
}

/** The emulator has no KMS, so every bucket has the default encryption of S3. */
function getBucketEncryption({ bucket: _mustExist }: S3Call): WireResponse {
  const Rule = { ApplyServerSideEncryptionByDefault: { SSEAlgorithm: 'AES256' } };
  return xmlResponse('ServerSideEncryptionConfiguration', { Rule });
}

function putBucketTagging({ bucket, request }: S3Call): WireResponse {
  const set = parseXml(request.body, 'Tagging').TagSet;
  const tags = isObject(set) ? records(set, 'Tag') : [];
  bucket.tags = new Map(tags.map((tag) => [textOf(tag, 'Key') ?? '', textOf(tag, 'Value') ?? '']));
  return { status: 204 };
}

/** Maximum number of recorded nodes. */
const MAX_LINKS = 10_000;

/** Returns a function that finds the link of a request. All uploads of a node share one. Null: it has no limit. */
function uplinks(bytesPerSecond: number | null): (request: WireRequest) => Uplink | null {
  const links = new Map<string, Uplink>();
  return ({ method, principal: by }) => {
    if (bytesPerSecond === null || by.kind !== 'node' || method !== 'PUT') return null;
    const link = links.get(by.instanceId) ?? new Uplink(bytesPerSecond);
    if (links.size >= MAX_LINKS) links.clear();
    links.set(by.instanceId, link);
    return link;
  };
}
