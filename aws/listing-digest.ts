/** Identifies the current content of places in S3, without reading any object. */
import { createHash } from 'node:crypto';
import type { S3Client } from '@aws-sdk/client-s3';
import { listPage } from './s3.ts';

const DIGEST_LENGTH = 16;

/**
 * An object's ETag changes with its content. It can also change if the same content is uploaded again, in other parts or with
 * a key from KMS. S3 lists keys in a fixed order.
 *
 * @param urls such as `s3://bucket/folder/`
 */
export async function listingDigest(client: S3Client, urls: readonly string[]): Promise<string> {
  const hash = createHash('sha256');
  for (const url of urls) {
    const [, Bucket, Prefix] = /^s3:\/\/([^/]+)\/(.*)$/s.exec(url) ?? [];
    for (let more = true, StartAfter: string | undefined; more;) {
      const page = await listPage(client, { Bucket, Prefix, StartAfter });
      for (const { key, etag, bytes } of page.objects) hash.update(JSON.stringify([key, etag, bytes]));
      [more, StartAfter] = [page.more, page.objects.at(-1)?.key];
    }
  }
  return hash.digest('hex').slice(0, DIGEST_LENGTH);
}
