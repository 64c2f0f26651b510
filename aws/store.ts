import type { StoreCalls } from '@synkti/core/cloud/store-calls';
import { MIB } from '@synkti/core/units';
import { callerOf } from './calls.ts';
import type { ClientConfig } from './client.ts';
import { classify, isNotFound } from './errors.ts';
import { deleteObjects, listPage, putText, readText, s3Client } from './s3.ts';

/** The limit for objects that are read completely. Leases, tasks, and manifests have a few kB. */
const MAX_BODY_BYTES = MIB;

export type Store = ReturnType<typeof createStore>;

/**
 * Makes the S3 requests of tasks (core/tasks/worker/port.ts). Nothing is retried. A retry after a lost response would
 * conflict with its own write, and only the caller can recognize that.
 */
export function createStore(config: ClientConfig & { readonly bucket: string }) {
  const client = s3Client(config, 1);
  const { bucket } = config;
  const call = callerOf<StoreCalls>({
    async list({ prefix, after }, options) {
      const input = { Bucket: bucket, Prefix: prefix, ...(after === null ? {} : { StartAfter: after }) };
      const { objects, more, nowMs } = await listPage(client, input, options);
      // Lease ages are relative to S3's clock.
      if (Number.isNaN(nowMs)) throw new NoDate();
      return { entries: objects.filter(({ etag, modifiedMs }) => etag !== '' && modifiedMs > 0), nowMs, more };
    },

    async get({ key }, options) {
      const found = await readText(client, bucket, key, MAX_BODY_BYTES, options);
      return found === null ? null : { body: found.text, etag: found.etag };
    },

    async put({ key, body, etag }, options) {
      try {
        return await putText(client, bucket, key, body, etag, options);
      } catch (error) {
        // S3 returns 404 for `If-Match` on a missing key. Another writer deleted the object, so this is a conflict.
        throw typeof etag === 'string' && isNotFound(classify(error)) ? new Deleted(key) : error;
      }
    },

    delete({ keys }, options) {
      const objects = keys.map((Key) => ({ Key }));
      return deleteObjects(client, bucket, objects, options);
    },
  });
  return { call, close: () => client.destroy() };
}

class Deleted extends Error {
  readonly code = 'PreconditionFailed';
  constructor(key: string) {
    super(`${key} no longer exists`);
  }
}

/** Has no status, so aws/errors.ts classifies it as `unknown` and callers retry. */
class NoDate extends Error {
  override readonly name = 'NoDate';
  constructor() {
    super('The response of S3 has no Date header, so the age of leases is unknown');
  }
}
