import { CopyObjectCommand, type S3Client } from '@aws-sdk/client-s3';
import type { SendOptions } from './calls.ts';
import { copySource } from './copy-object.ts';

/**
 * Copies an object of at most 5 GiB onto itself, so that lifecycle rules count its age from now. S3 accepts such a copy
 * only if it replaces the metadata.
 */
export async function renewObject(client: S3Client, Bucket: string, Key: string, options?: SendOptions): Promise<null> {
  const CopySource = copySource(Bucket, Key);
  const metadata = { MetadataDirective: 'REPLACE', ContentType: 'application/octet-stream' } as const;
  await client.send(new CopyObjectCommand({ Bucket, Key, CopySource, ...metadata }), options);
  return null;
}
