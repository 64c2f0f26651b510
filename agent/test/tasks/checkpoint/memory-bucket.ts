/** A bucket in memory, whose requests a test can watch, delay, and lose. It is much faster than the emulator. */

import { FAST_RETRIES } from '@synkti/aws/test/unfriendly-s3';
import type { Transfer } from '@synkti/aws/transfer';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import { createMeter } from '../../../tasks/bucket/bandwidth.ts';
import { createDownloader } from '../../../tasks/bucket/download.ts';
import { readOrigin } from '../../../tasks/checkpoint/origin.ts';
import { type Bucket, openFixture, restored, type TaskFixture } from '../world.ts';

export interface Request {
  readonly action: 'put' | 'get' | 'remove' | 'list';
  readonly keys: readonly string[];
  readonly signal: AbortSignal;
}

/** Decides whether and when a request takes effect. It calls `apply` for that, and can limit a deletion to some keys. */
export type Network = <T>(request: Request, apply: (keys?: readonly string[]) => T) => Promise<T>;

const PAGE_KEYS = 20;
const notFound = (): Error =>
  Object.assign(new Error('NoSuchKey'), { name: 'NoSuchKey', $metadata: { httpStatusCode: 404 } });

export class MemoryBucket {
  readonly objects = new Map<string, Buffer>();
  readonly counts = { put: 0, get: 0, remove: 0, list: 0, putBytes: 0, getBytes: 0 };
  onDeleted: () => void = () => {};

  bytes(pattern = /./): number {
    return [...this.objects].reduce((sum, [key, body]) => sum + (pattern.test(key) ? body.length : 0), 0);
  }

  client(network: Network = async (_, apply) => apply()): Bucket {
    const { objects, counts } = this;
    const send = <T>(request: Request, apply: (keys?: readonly string[]) => T): Promise<T> => {
      counts[request.action]++;
      return request.signal.aborted ? Promise.reject(request.signal.reason) : network(request, apply);
    };
    const transfer: Partial<Transfer> = {
      retryPolicy: FAST_RETRIES,
      put: (key, body, { signal }) =>
        send({ action: 'put', keys: [key], signal }, () => {
          counts.putBytes += body.length;
          objects.set(key, body);
        }),
      get: ({ key }, range, _, signal) =>
        send({ action: 'get', keys: [key], signal }, () => {
          const body = objects.get(key)?.subarray(range?.first, range === null ? undefined : range.last + 1);
          if (body === undefined) throw notFound();
          counts.getBytes += body.length;
          // A network cuts a response at places that have nothing to do with its content.
          return [body.subarray(0, 100), body.subarray(100, 70_000), body.subarray(70_000)];
        }),
      remove: (keys, signal) =>
        send({ action: 'remove', keys, signal }, (some = keys) => {
          for (const key of some) objects.delete(key);
          this.onDeleted();
        }),
      list: (_, prefix, token, signal) =>
        send({ action: 'list', keys: [], signal }, () => {
          const keys = [...objects.keys()].filter((key) => key.startsWith(prefix) && key > (token ?? '')).sort();
          const page = keys.slice(0, PAGE_KEYS).map((key) => ({ key }));
          return { objects: page, more: keys.length > PAGE_KEYS, next: page.at(-1)?.key } as never;
        }),
    };
    return { transfer } as Bucket;
  }
}

export function originOf(bucket: Bucket, checkpoint: CheckpointRef, task = 'train.1') {
  const meter = createMeter(
    () => performance.now(),
    () => {},
  );
  return readOrigin(createDownloader(bucket.transfer, meter), task, checkpoint, new AbortController().signal);
}

interface Start {
  readonly fencingToken: number;
  readonly run?: number;
  /** The client for the saves, if it is not the one for the restore. */
  readonly client?: Bucket;
}

/** Starts an execution as a node does: it restores the checkpoint, if there is one, and saves on top of it. */
export async function resume(bucket: Bucket, checkpoint: CheckpointRef | null, start: Start): Promise<TaskFixture> {
  const { run = 1, client = bucket, fencingToken } = start;
  const options = { bucket: client, fencingToken, run };
  if (checkpoint === null) return openFixture(options);
  const origin = await originOf(bucket, checkpoint, `train.${run}`);
  return openFixture({ ...options, origin, restored: await restored(bucket, checkpoint, `train.${run}`) });
}
