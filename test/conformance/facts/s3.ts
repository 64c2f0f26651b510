import assert from 'node:assert/strict';
import {
  CompleteMultipartUploadCommand,
  CreateBucketCommand,
  CreateMultipartUploadCommand,
  DeleteBucketCommand,
  DeleteObjectCommand,
  DeleteObjectsCommand,
  GetObjectCommand,
  ListMultipartUploadsCommand,
  ListObjectsV2Command,
  PutBucketTaggingCommand,
  PutObjectCommand,
  UploadPartCommand,
} from '@aws-sdk/client-s3';
import { type Context, type Fact, rejects, suite } from '../fact.ts';

const FAILED = 'At least one of the pre-conditions you specified did not hold';
const NO_KEY = 'The specified key does not exist.';

async function bucketOf(context: Context) {
  const { target, clients } = context;
  const { s3 } = clients;
  const Bucket = context.name();
  const place =
    target.region === 'us-east-1'
      ? {}
      : { CreateBucketConfiguration: { LocationConstraint: target.region as 'eu-west-1' } };
  await s3.send(new CreateBucketCommand({ Bucket, ...place }));
  context.onEnd(() => s3.send(new DeleteBucketCommand({ Bucket })));
  context.onEnd(async () => {
    const { Contents = [] } = await s3.send(new ListObjectsV2Command({ Bucket }));
    for (const { Key } of Contents) await s3.send(new DeleteObjectCommand({ Bucket, Key }));
  });
  if (target.endpoint === null) {
    await s3.send(new PutBucketTaggingCommand({ Bucket, Tagging: { TagSet: context.tags } }));
  }
  return {
    Bucket,
    put: (Key: string, Body: string, more: object = {}) =>
      s3.send(new PutObjectCommand({ Bucket, Key, Body, ...more })),
    get: async (Key: string) => (await s3.send(new GetObjectCommand({ Bucket, Key }))).Body?.transformToString(),
  };
}

export const S3: readonly Fact[] = [
  {
    name: 's3: one of six simultaneous writers creates a key with If-None-Match, the others receive 412',
    source: suite('s3/check_concurrent_conditional_create_exactly_one_wins.py'),
    run: async (context) => {
      const { put, get } = await bucketOf(context);
      const bodies = ['a', 'b', 'c', 'd', 'e', 'f'];
      const results = await Promise.allSettled(bodies.map((body) => put('key', body, { IfNoneMatch: '*' })));
      const winners = bodies.filter((_, index) => results[index]?.status === 'fulfilled');
      assert.equal(winners.length, 1);
      assert.equal(await get('key'), winners[0]);
      for (const result of results) {
        if (result.status === 'rejected') await rejects(Promise.reject(result.reason), 'PreconditionFailed', FAILED);
      }
    },
  },
  {
    name: 's3: a write with a stale If-Match does not change the object',
    source: suite('s3/check_put_object_if_match_conditional.py'),
    run: async (context) => {
      const { put, get } = await bucketOf(context);
      const { ETag } = await put('key', '1');
      await put('key', '2', { IfMatch: ETag });
      await rejects(put('key', '3', { IfMatch: ETag }), 'PreconditionFailed', FAILED);
      assert.equal(await get('key'), '2');
    },
  },
  {
    name: 's3: equal bytes have equal ETags, so If-Match accepts the ETag of an earlier write of the same bytes',
    source: suite('s3/check_put_object_if_match_matches_an_etag_restored_by_rewriting_identical_bytes.py'),
    run: async (context) => {
      const { put, get } = await bucketOf(context);
      const { ETag } = await put('key', 'a');
      assert.notEqual((await put('key', 'b')).ETag, ETag);
      assert.equal((await put('key', 'a')).ETag, ETag);
      await put('key', 'c', { IfMatch: ETag });
      assert.equal(await get('key'), 'c');
    },
  },
  {
    name: 's3: a write with If-Match to a key that does not exist creates nothing',
    source: suite('s3/check_conc_s3_conditional_writes_if_match_on_absent_key_rejected_and_nothing_created.py'),
    run: async (context) => {
      const { put, get } = await bucketOf(context);
      await rejects(put('key', 'x', { IfMatch: '"d41d8cd98f00b204e9800998ecf8427e"' }), 'NoSuchKey', NO_KEY);
      await rejects(get('key'), 'NoSuchKey', NO_KEY);
    },
  },
  {
    name: 's3: the previous holder of a lock cannot delete the lock of the next one',
    source: suite('s3/check_conc_s3_conditional_writes_lock_stale_holder_release_rejected.py'),
    run: async (context) => {
      const { Bucket, put, get } = await bucketOf(context);
      const release = (IfMatch: string | undefined) =>
        context.clients.s3.send(new DeleteObjectCommand({ Bucket, Key: 'lock', IfMatch }));
      const first = await put('lock', 'one', { IfNoneMatch: '*' });
      await release(first.ETag);
      const second = await put('lock', 'two', { IfNoneMatch: '*' });
      await rejects(release(first.ETag), 'PreconditionFailed', FAILED);
      assert.equal(await get('lock'), 'two');
      await release(second.ETag);
    },
  },
  {
    name: 's3: of two equal CompleteMultipartUpload calls both succeed, or one fails with NoSuchUpload',
    source: suite('s3/check_concurrent_multipart_completion_race.py'),
    run: async (context) => {
      const { s3 } = context.clients;
      const { Bucket, get } = await bucketOf(context);
      const place = { Bucket, Key: 'key' };
      const { UploadId } = await s3.send(new CreateMultipartUploadCommand(place));
      const { ETag } = await s3.send(new UploadPartCommand({ ...place, UploadId, PartNumber: 1, Body: 'payload' }));
      const MultipartUpload = { Parts: [{ ETag, PartNumber: 1 }] };
      const complete = () => s3.send(new CompleteMultipartUploadCommand({ ...place, UploadId, MultipartUpload }));
      const results = await Promise.allSettled([complete(), complete()]);
      const etags = results.flatMap((one) => (one.status === 'fulfilled' ? [one.value.ETag] : []));
      assert(etags.length > 0 && new Set(etags).size === 1, `ETags: ${etags.join()}`);
      for (const one of results)
        if (one.status === 'rejected') await rejects(Promise.reject(one.reason), 'NoSuchUpload');
      assert.equal(await get('key'), 'payload');
      assert.deepEqual((await s3.send(new ListMultipartUploadsCommand({ Bucket }))).Uploads ?? [], []);
    },
  },
  {
    name: 's3: listings are in byte order, and MaxKeys counts keys and common prefixes together',
    source: suite('s3/check_list_objects_v2_byte_order_and_delimiter_paging.py'),
    run: async (context) => {
      const { Bucket, put } = await bucketOf(context);
      const keys = ['0', 'A', 'Z', '_', 'a', 'dir/1', 'dir/2', 'z', 'é'];
      await Promise.all([...keys].reverse().map((key) => put(key, 'x')));
      const list = (more: object) => context.clients.s3.send(new ListObjectsV2Command({ Bucket, ...more }));
      assert.deepEqual(
        (await list({})).Contents?.map(({ Key }) => Key),
        keys,
      );
      const page = await list({ Delimiter: '/', MaxKeys: 6 });
      assert.deepEqual([page.KeyCount, page.IsTruncated], [6, true]);
      assert.deepEqual(
        page.CommonPrefixes?.map(({ Prefix }) => Prefix),
        ['dir/'],
      );
      const rest = await list({ Delimiter: '/', MaxKeys: 6, ContinuationToken: page.NextContinuationToken });
      assert.deepEqual(
        rest.Contents?.map(({ Key }) => Key),
        ['z', 'é'],
      );
    },
  },
  {
    name: 's3: a bucket with a key cannot be deleted, and an empty DeleteObjects is malformed',
    source: suite('s3/check_delete_objects_that_misses_one_key_leaves_delete_bucket_refused.py'),
    run: async (context) => {
      const { s3 } = context.clients;
      const { Bucket, put } = await bucketOf(context);
      await put('key', 'x');
      await rejects(s3.send(new DeleteBucketCommand({ Bucket })), 'BucketNotEmpty');
      await rejects(s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects: [] } })), 'MalformedXML');
    },
  },
];
