import { type Blob, type BlobStore, sizeOf } from './blobs.ts';
import type { Checksum, ChecksumAlgorithm } from './checksums.ts';
import { isConditional, refusesWrite, type WriteCondition } from './conditions.ts';
import { s3Error } from './response.ts';

/** A stored object. It is immutable: a write replaces it. */
export interface StoredObject {
  readonly key: string;
  readonly blobs: readonly Blob[];
  readonly size: number;
  /** Without quotes. */
  readonly etag: string;
  readonly modifiedMs: number;
  /** Headers that are returned unchanged: `content-type`, `cache-control`, `x-amz-meta-...`. */
  readonly headers: Readonly<Record<string, string>>;
  readonly checksum: Checksum | null;
}

export interface Part {
  readonly number: number;
  readonly blob: Blob;
  readonly etag: string;
  readonly modifiedMs: number;
  /** Base64; null when the upload has no algorithm. */
  readonly checksum: string | null;
}

export interface Upload {
  readonly id: string;
  readonly key: string;
  readonly startedMs: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly algorithm: ChecksumAlgorithm | null;
  readonly parts: Map<number, Part>;
}

export interface Bucket {
  readonly name: string;
  readonly createdMs: number;
  tags: ReadonlyMap<string, string>;
  readonly objects: Map<string, StoredObject>;
  /** Keys in S3's order. */
  readonly sorted: string[];
  readonly uploads: Map<string, Upload>;
  /** Objects by the ID of the multipart upload that made them, for repeated CompleteMultipartUpload calls. */
  readonly completed: Map<string, StoredObject>;
  /** Conditional writes in progress. */
  readonly intents: Set<Intent>;
  /** S3 sends an event to EventBridge for each new object. */
  sendsEvents: boolean;
}

/** Keeps objects for the next emulator: see journal.ts. */
export interface Journal {
  /** Returns the objects with which a new bucket starts. */
  take(bucket: string): readonly StoredObject[];
  put(bucket: string, object: StoredObject): void;
  remove(bucket: string, key: string): void;
}

/** A write in progress. */
interface Intent {
  readonly key: string;
  readonly condition: WriteCondition;
  /** True when the key was deleted after the write began. */
  deleted: boolean;
}

const MAX_BUCKETS = 1_000;
const MAX_UPLOADS = 10_000;
const MAX_COMPLETED = 1_000;

/**
 * Buckets and objects. One synchronous step evaluates the conditions and replaces the object. So exactly one of several
 * writers with `If-None-Match: *`, or with the same `If-Match`, succeeds.
 */
export class S3Store {
  readonly buckets = new Map<string, Bucket>();
  readonly blobs: BlobStore;
  readonly #journal: Journal | undefined;

  constructor(blobs: BlobStore, journal?: Journal) {
    this.#journal = journal;
    this.blobs = blobs;
  }

  /** @throws AwsError `NoSuchBucket` */
  bucket(name: string): Bucket {
    const bucket = this.buckets.get(name);
    if (bucket === undefined) {
      throw s3Error('NoSuchBucket', 'The specified bucket does not exist', { BucketName: name });
    }
    return bucket;
  }

  createBucket(name: string, nowMs: number): void {
    if (!/^(?=.{3,63}$)[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/.test(name)) {
      throw s3Error('InvalidBucketName', 'The specified bucket is not valid.', { BucketName: name });
    }
    if (this.buckets.has(name)) {
      throw s3Error('BucketAlreadyOwnedByYou', 'Your previous request to create the named bucket succeeded', {
        BucketName: name,
      });
    }
    if (this.buckets.size >= MAX_BUCKETS) throw s3Error('TooManyBuckets', `At most ${MAX_BUCKETS} buckets`);
    const restored = this.#journal?.take(name) ?? [];
    this.buckets.set(name, {
      name,
      createdMs: nowMs,
      tags: new Map(),
      objects: new Map(restored.map((object) => [object.key, object])),
      sorted: restored.map(({ key }) => key).sort(compareKeys),
      uploads: new Map(),
      completed: new Map(),
      intents: new Set(),
      sendsEvents: false,
    });
  }

  deleteBucket(name: string): void {
    const bucket = this.bucket(name);
    if (bucket.objects.size > 0) {
      throw s3Error('BucketNotEmpty', 'The bucket you tried to delete is not empty', { BucketName: name });
    }
    for (const id of [...bucket.uploads.keys()]) this.dropUpload(bucket, id);
    this.buckets.delete(name);
  }

  /** @throws AwsError `NoSuchKey` */
  object(bucket: Bucket, key: string): StoredObject {
    const object = bucket.objects.get(key);
    if (object === undefined) throw s3Error('NoSuchKey', 'The specified key does not exist.', { Key: key });
    return object;
  }

  /** Begins a write. End it with {@link commit} or {@link abandon}. @throws AwsError when a condition already fails. */
  begin(bucket: Bucket, key: string, condition: WriteCondition): Intent {
    const refusal = refusesWrite(condition, bucket.objects.get(key), key);
    if (refusal !== null) throw refusal;
    const intent: Intent = { key, condition, deleted: false };
    bucket.intents.add(intent);
    return intent;
  }

  abandon(bucket: Bucket, intent: Intent): void {
    bucket.intents.delete(intent);
  }

  /** Completes a write. The object takes over one reference to its data. @throws AwsError 412, 404, or 409. */
  commit(bucket: Bucket, intent: Intent, object: Omit<StoredObject, 'key' | 'size'>): StoredObject {
    bucket.intents.delete(intent);
    const { key, condition } = intent;
    if (this.buckets.get(bucket.name) !== bucket) this.bucket(bucket.name);
    if (intent.deleted && isConditional(condition)) {
      throw s3Error(
        'ConditionalRequestConflict',
        'The conditional request cannot succeed due to a conflicting operation against this resource.',
        { Condition: condition.ifMatch === null ? 'If-None-Match' : 'If-Match', Key: key },
      );
    }
    const current = bucket.objects.get(key);
    const refusal = refusesWrite(condition, current, key);
    if (refusal !== null) throw refusal;
    const stored: StoredObject = { ...object, key, size: sizeOf(object.blobs) };
    this.#journal?.put(bucket.name, stored);
    bucket.objects.set(key, stored);
    if (current === undefined) bucket.sorted.splice(firstIndex(bucket.sorted, key), 0, key);
    else this.blobs.release(current.blobs);
    return stored;
  }

  /** Deletes an object. A missing object is an error only if there is a condition. @throws AwsError 412 or 404. */
  remove(bucket: Bucket, key: string, condition: WriteCondition): StoredObject | null {
    const current = bucket.objects.get(key);
    const refusal = refusesWrite(condition, current, key);
    if (refusal !== null) throw refusal;
    if (current === undefined) return null;
    this.#journal?.remove(bucket.name, key);
    bucket.objects.delete(key);
    const at = firstIndex(bucket.sorted, key);
    if (compareKeys(bucket.sorted[at] ?? '', key) === 0) bucket.sorted.splice(at, 1);
    this.blobs.release(current.blobs);
    for (const intent of bucket.intents) if (intent.key === key) intent.deleted = true;
    return current;
  }

  addUpload(bucket: Bucket, upload: Upload): void {
    if (bucket.uploads.size >= MAX_UPLOADS) throw s3Error('SlowDown', `At most ${MAX_UPLOADS} simultaneous uploads`);
    bucket.uploads.set(upload.id, upload);
  }

  /** @throws AwsError `NoSuchUpload` */
  upload(bucket: Bucket, key: string, id: string): Upload {
    const upload = bucket.uploads.get(id);
    if (upload === undefined || upload.key !== key) {
      throw s3Error(
        'NoSuchUpload',
        'The specified upload does not exist. The upload ID may be invalid, or the upload may have been aborted or completed.',
        { UploadId: id },
      );
    }
    return upload;
  }

  /** Ends an upload after its object was created. */
  completeUpload(bucket: Bucket, id: string, object: StoredObject): void {
    this.dropUpload(bucket, id);
    bucket.completed.set(id, object);
    for (const oldest of bucket.completed.keys()) {
      if (bucket.completed.size <= MAX_COMPLETED) break;
      bucket.completed.delete(oldest);
    }
  }

  /** Returns the object of a completed upload, or null after the object was replaced or deleted. */
  completedObject(bucket: Bucket, key: string, id: string): StoredObject | null {
    const object = bucket.completed.get(id);
    return object !== undefined && bucket.objects.get(key) === object ? object : null;
  }

  /** Deletes an upload and its parts. */
  dropUpload(bucket: Bucket, id: string): void {
    const upload = bucket.uploads.get(id);
    bucket.uploads.delete(id);
    if (upload !== undefined) this.blobs.release([...upload.parts.values()].map((part) => part.blob));
  }
}

/** Compares keys by UTF-8 bytes. With surrogates, this differs from JavaScript's order. */
export function compareKeys(a: string, b: string): number {
  const limit = Math.min(a.length, b.length);
  for (let i = 0; i < limit; i++) {
    const [x, y] = [a.charCodeAt(i), b.charCodeAt(i)];
    if (x === y) continue;
    const [sx, sy] = [x >= 0xd800 && x <= 0xdfff, y >= 0xd800 && y <= 0xdfff];
    return sx === sy ? x - y : sx ? 1 : -1;
  }
  return a.length - b.length;
}

/** Returns the index of the first key that is not before `bound`. */
export function firstIndex(sorted: readonly string[], bound: string): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (compareKeys(sorted[middle] ?? '', bound) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
