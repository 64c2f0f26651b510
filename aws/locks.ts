/** Calls for the locks of singletons, in the cluster's bucket: see core/node/replicas/singleton-lock.ts. */
import type { S3Client } from '@aws-sdk/client-s3';
import { lockKey, type NodeCalls } from '@synkti/core/cloud/calls';
import type { Handlers } from './calls.ts';
import { putText, readText } from './s3.ts';

const MAX_LOCK_BYTES = 4_096;

export const lockCalls = (client: () => S3Client): Pick<Handlers<NodeCalls>, 'readLock' | 'writeLock'> => ({
  readLock: ({ bucket, workload }, options) => readText(client(), bucket, lockKey(workload), MAX_LOCK_BYTES, options),
  writeLock: ({ bucket, workload, body, etag }, options) =>
    putText(client(), bucket, lockKey(workload), body, etag, options),
});
