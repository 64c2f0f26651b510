/** `keys.ts ENDPOINT BUCKET`: our own client and AWS's SDK read what the other has written, under awkward keys. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { bucketAccess } from '@synkti/aws/bucket-access';
import { type Credentials, credentialsIn } from '@synkti/aws/client';
import { createObjectClient } from '@synkti/aws/object-client';
import { s3Client } from '@synkti/aws/s3';
import { createTransfer } from '@synkti/aws/transfer';

const KEYS = [
  'a b+c',
  "it's (1)!*",
  '100%25 ~x',
  'q?a=b&c#d',
  'é/日本語/😀',
  'a:b;c,d@$=',
  '[x]{y}<z>|^`"',
  '.hidden/..a',
];
const [endpoint = '', bucket = ''] = process.argv.slice(2);
const config = {
  region: 'us-east-1',
  endpoint,
  bucket,
  credentials: async () => credentialsIn(process.env) as Credentials,
};
const sdk = createTransfer(config);
const access = await bucketAccess(s3Client(config))(bucket);
const own = createObjectClient(() => access);
const { signal } = new AbortController();
const attempt = { signal, stallMs: 60_000 };
const body = (bytes: Buffer) => ({ bytes: bytes.length, pieces: [bytes].values() });
const stored = async (key: string) => Buffer.concat(await sdk.get({ bucket: null, key }, null, 1e8, signal));

for (const key of KEYS) {
  for (const bytes of [Buffer.alloc(0), randomBytes(70_000)]) {
    await sdk.remove([key], signal);
    await own.put(key, body(bytes), attempt);
    assert.deepEqual(await stored(key), bytes, key);
  }
  const bytes = randomBytes(70_000);
  await sdk.put(key, bytes, { signal });
  const chunks: Buffer[] = [];
  await own.get({ bucket: null, key }, { first: 7, last: 69_000 }, (chunk) => chunks.push(Buffer.from(chunk)), attempt);
  assert.deepEqual(Buffer.concat(chunks), bytes.subarray(7, 69_001), key);

  const upload = await sdk.createUpload(key, signal);
  await sdk.completeUpload(key, upload, [await own.putPart(key, upload, 1, body(bytes.subarray(9)), attempt)], signal);
  assert.deepEqual(await stored(key), bytes.subarray(9), key);
}
// This version of MinIO checks no signature of an upload whose checksum is in a trailer, but it checks all others.
const stranger = createObjectClient(() => ({ ...access, secretAccessKey: 'wrong' }));
await assert.rejects(
  stranger.get({ bucket: null, key: 'a b+c' }, { first: 0, last: 1 }, () => {}, attempt),
  {
    code: 'SignatureDoesNotMatch',
  },
);
process.exit(0);
