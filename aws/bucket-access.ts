import { GetObjectCommand, type S3Client } from '@aws-sdk/client-s3';
import type { Origin } from './connections.ts';

/** Everything that a process without the SDK needs for signed requests to a bucket: see object-client.ts. */
export interface BucketAccess extends BucketAddress {
  readonly region: string;
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken: string | undefined;
  /** How far the clock of AWS is ahead of this machine's. */
  readonly clockOffsetMs: number;
}

interface BucketAddress extends Origin {
  /** What precedes a key: `/`, or `/bucket/` if the host name does not contain the bucket. */
  readonly path: string;
}

/** Returns a function that gets the access to a bucket. Its result is the same object until the credentials change. */
export function bucketAccess(client: S3Client): (bucket: string) => Promise<BucketAccess> {
  const addresses = new Map<string, Promise<BucketAddress>>();
  const known = new Map<string, BucketAccess>();
  return async (bucket) => {
    // The SDK keeps the credentials until shortly before they expire.
    const { accessKeyId, secretAccessKey, sessionToken } = await client.config.credentials();
    const clockOffsetMs = client.config.systemClockOffset;
    const last = known.get(bucket);
    if (last?.accessKeyId === accessKeyId && last.sessionToken === sessionToken && last.clockOffsetMs === clockOffsetMs)
      return last;
    const finding = addresses.get(bucket) ?? addressOf(client, bucket);
    addresses.set(bucket, finding);
    const address = await finding.catch((error) => {
      addresses.delete(bucket);
      throw error;
    });
    const region = await client.config.region();
    const access = { ...address, region, accessKeyId, secretAccessKey, sessionToken, clockOffsetMs };
    known.set(bucket, access);
    return access;
  };
}

/** Lets the SDK prepare a request without sending it, so that all its rules and settings for endpoints apply. */
function addressOf(client: S3Client, Bucket: string): Promise<BucketAddress> {
  const Key = 'k';
  return new Promise((resolve, reject) => {
    const command = new GetObjectCommand({ Bucket, Key });
    command.middlewareStack.add(
      () => (args) => {
        const { protocol, hostname, port, path } = args.request as BucketAddress & { readonly protocol: string };
        resolve({ isSecure: protocol === 'https:', hostname, port, path: path.slice(0, -Key.length) });
        return Promise.reject(new Error('The request is not meant to be sent.'));
      },
      { step: 'build' },
    );
    client.send(command).catch(reject);
  });
}
