/** The file to which a program writes its result. */

import { resultTextOf } from '@synkti/aws/tasks/result';
import { RESULT_TOO_LARGE } from '@synkti/core/tasks/queue/reports/result-file';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { LONG } from '@synkti/testing/campaign';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type LiveCluster, openCluster } from '../live-cluster.ts';

let cluster: LiveCluster;
beforeEach(async () => {
  cluster = await openCluster();
});
afterEach(() => cluster.close());

async function run(script: string, transfer = cluster.bucket.transfer): Promise<Lease> {
  await cluster.submit({ command: ['sh', '-c', `file=$SYNKTI_RESULT_FILE; ${script}; echo 7`], retries: 1 });
  cluster.start(undefined, { transfer });
  await expect.poll(cluster.lease).toMatchObject({ state: 'done' });
  return (await cluster.lease()) as Lease;
}

it('is in the record, and changes neither the log nor the working folder', async () => {
  expect(await run('echo 1 > "$file.new"; mv "$file.new" "$file"; ls -A')).toMatchObject({
    resultFile: { text: '1\n' },
    tail: '7\n',
  });
});

it.skipIf(!LONG).each([
  ['a link', 'echo 1 > "$file.real"; ln -s "$file.real" "$file"'],
  ['a pipe', 'mkfifo "$file"'],
  ['a folder', 'mkdir "$file"'],
  ['from an earlier execution', '[ $SYNKTI_FENCING_TOKEN != 1 ] || { echo 1 > "$file"; exit 1; }'],
])('does not count if it is %s', async (_, script) => {
  expect(await run(script)).not.toHaveProperty('resultFile');
});

it('is named if it is too large', { skip: !LONG }, async () => {
  expect((await run('head -c 9000000 /dev/zero > "$file"')).resultFile).toEqual({ problem: RESULT_TOO_LARGE });
});

it('is in the bucket before the task is done, if it is long', { skip: !LONG }, async () => {
  const { transfer, text } = cluster.bucket;
  const put: typeof transfer.put = (key, ...rest) =>
    key.endsWith('/1.result') ? Promise.reject(new Error('S3 is down')) : transfer.put(key, ...rest);
  const lease = await run('printf %5000s $SYNKTI_FENCING_TOKEN > "$file"', { ...transfer, put });
  expect(lease).toMatchObject({ fencingToken: 2, failures: 0 });
  const get = async (key: string) => ({ body: await text(key), etag: '' });
  expect(await resultTextOf({ get }, lease)).toBe('2'.padStart(5_000));
});
