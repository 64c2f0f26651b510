/** Submits one task with a working folder, and reads what the bucket has about it. */
import { createHash } from 'node:crypto';
import { S3Client } from '@aws-sdk/client-s3';
import { BUCKET, type Bucket } from '@synkti/agent/test/tasks/world';
import { createStore } from '@synkti/aws/store';
import { queueStore } from '@synkti/aws/tasks/store';
import { zip } from '@synkti/aws/zip';
import { leaseKey, logKey, openKey, outputPrefix, workdirKey } from '@synkti/core/tasks/queue/keys';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { USER } from '@synkti/core/test/tasks/worker/samples';
import { wallMs } from '@synkti/core/time';
import { createDataLister, hashData, uploadData } from '@synkti/jobs/submit';

export type SubmittedTask = Awaited<ReturnType<typeof submit>>;

const TIMEOUT_MS = 120_000;

/**
 * @param line a line of a task file, without `workdir` and `data`
 * @param dataFolder local data, which the task finds in `data/`
 */
export async function submit(
  bucket: Bucket,
  line: object,
  files: Readonly<Record<string, string>>,
  dataFolder?: string,
) {
  const { transfer } = bucket;
  const signal = (): AbortSignal => AbortSignal.timeout(TIMEOUT_MS);
  // The ID decides the user of a task with `suspend`, whose processes a node ends.
  const lister = createDataLister();
  const context = { ...USER, wallMs: wallMs(Date.now()), newId: () => crypto.randomUUID(), addData: lister.add };
  const parsed = taskFrom({ ...line, ...(dataFolder && { data: dataFolder }) }, 'the task', context);
  if (!parsed.ok) throw new Error(parsed.error);
  const {
    tasks: [task = parsed.value],
    data,
  } = await hashData([parsed.value], lister.folders);
  for (const one of data) {
    const client = new S3Client({ ...bucket.client, forcePathStyle: true });
    await uploadData({ client, store: queueStore(client, BUCKET) }, one, { signal: signal() }).finally(() =>
      client.destroy(),
    );
  }
  const archive = zip(
    Object.entries(files).map(([path, text]) => ({
      path,
      bytes: Buffer.from(text),
      ...(!text.startsWith('#!') && { isData: true as const }),
    })),
  );
  const sha256 = createHash('sha256').update(archive).digest('hex');
  const workdir = { sha256, bytes: archive.length, ...(dataFolder && { dataLinks: [{ path: 'data', target: '0' }] }) };
  const spec = { ...task, workdir };
  await transfer.put(workdirKey(sha256), archive, { signal: signal() });
  await transfer.put(openKey(spec), Buffer.from(JSON.stringify(spec)), { signal: signal() });
  const store = createStore(bucket.client);
  const read = async (key: string): Promise<string> =>
    Buffer.concat(await transfer.get({ bucket: null, key }, null, 2 ** 26, signal())).toString('latin1');
  return {
    id: spec.id,

    async lease(): Promise<Lease | null> {
      const found = await store.call({ op: 'get', key: leaseKey(spec) }, TIMEOUT_MS);
      return found.ok && found.value !== null && 'body' in found.value ? JSON.parse(found.value.body) : null;
    },

    /** Returns the logs of all executions as one text. Their nodes must be closed. */
    async log({ attempts, tail, fencingToken: last }: Lease): Promise<string> {
      const texts = attempts.map(({ fencingToken }) => {
        const key = logKey(spec, fencingToken);
        if (bucket.keys(key).length > 0) return read(key);
        return fencingToken === last ? tail : '';
      });
      return (await Promise.all(texts)).join('');
    },

    async output({ fencingToken }: Lease): Promise<Record<string, string>> {
      const prefix = outputPrefix(spec, fencingToken);
      const entries = bucket.keys(prefix).map(async (key) => [key.slice(prefix.length), await read(key)]);
      return Object.fromEntries(await Promise.all(entries));
    },
  };
}
