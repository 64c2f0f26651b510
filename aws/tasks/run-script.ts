/** Runs the scripts of core/tasks/queue/store/store-script.ts for the client and the functions. It throws the errors of the SDK. */
import type { CloudError } from '@synkti/core/cloud/calls';
import { MAX_CONFLICTS } from '@synkti/core/cloud/script';
import type { StoreCall, StoreOutcome } from '@synkti/core/cloud/store-calls';
import { failure, success } from '@synkti/core/result';
import { type Changer, type StoreScript, update } from '@synkti/core/tasks/queue/store/store-script';
import { AwsFailure } from '../explain.ts';
import { inParallel } from '../parallel.ts';
import type { QueueStore } from './store.ts';

const CONFLICT: CloudError = { kind: 'conflict', code: 'PreconditionFailed', message: 'The object has changed.' };

export async function runStoreScript<T>(store: QueueStore, script: StoreScript<T>): Promise<T> {
  let step = script.next();
  while (!step.done) step = script.next(await inParallel(step.value, (call) => carryOut(store, call)));
  return step.value;
}

async function carryOut(store: QueueStore, call: StoreCall): Promise<StoreOutcome> {
  switch (call.op) {
    case 'list':
      return success(await store.listSome(call.prefix, { pages: 1, after: call.after ?? undefined }));
    case 'get':
      return success(await store.get(call.key));
    case 'put': {
      const { key, body, etag } = call;
      const isWritten = await (etag == null ? store.create(key, body) : store.replace(key, body, etag));
      // No script uses the new ETag.
      return isWritten ? success({ etag: '' }) : failure(CONFLICT);
    }
    case 'delete':
      await store.remove(call.keys);
      return success(null);
  }
}

/** Returns the result of the change that took effect. @throws AwsFailure if the object keeps changing */
export async function updateObject<T>(store: QueueStore, key: string, changer: Changer<T>): Promise<T> {
  const change = await runStoreScript(store, update(key, changer));
  if (change !== null) return change.result;
  throw new AwsFailure(
    `Cannot write s3://${store.bucket}/${key}, because it changed ${MAX_CONFLICTS} times. Try again.`,
  );
}
