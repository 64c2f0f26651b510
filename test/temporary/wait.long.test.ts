import type { TestBucket } from '@synkti/jobs/test/tasks/bucket';
import { environmentOf, failed, startCluster, submitted } from '@synkti/jobs/test/tasks/idle-cluster';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { cancelTasks, describeTasks, getTaskLogs, submitTasks, waitForTasks } from '../../lib/temporary/index.ts';

let bucket: TestBucket;

beforeAll(async () => {
  bucket = await startCluster();
});

afterAll(async () => {
  vi.unstubAllEnvs();
  await bucket.close();
});

it('a program gets the result of each task', async () => {
  for (const [name, value] of Object.entries(environmentOf(bucket))) vi.stubEnv(name, value);
  const ids = await submitTasks([
    { id: 'f', command: ['train'], output: 'out' },
    { id: 'e', command: ['false'] },
  ]);
  await expect(waitForTasks(ids, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' });
  const waiting = waitForTasks(ids);
  await bucket.complete(await submitted(bucket, 'f'), { model: 'weights' });
  const second = await submitted(bucket, 'e');
  await bucket.archive(second, failed(second, 3));
  expect(await waiting).toMatchObject([
    { id: 'f', state: 'done', outputUri: `s3://${bucket.store.bucket}/tasks/outputs/f.1/1/` },
    { id: 'e', state: 'failed', exitCode: 3, output: 'boom\n', outputUri: null },
  ]);
});

it('a program reads, cancels, and gets the logs of many tasks', async () => {
  for (const [name, value] of Object.entries(environmentOf(bucket))) vi.stubEnv(name, value);
  await submitTasks([
    { id: 'broken', command: ['false'] },
    { id: 'sweep', command: ['true'], count: 2 },
  ]);
  const broken = await submitted(bucket, 'broken');
  await bucket.archive(broken, failed(broken, 3));
  const ids = ['sweep', 'missing', 'broken'];
  for (const call of [cancelTasks, describeTasks, getTaskLogs]) {
    await expect(call(ids)).rejects.toMatchObject({ code: 'OPTION', message: expect.stringContaining('"missing"') });
    await expect(call('sweep' as never)).rejects.toThrow('must be a list');
    expect(await call([])).toEqual([]);
  }
  const options = { ignoreUnknown: true };
  expect(await describeTasks(ids, options)).toMatchObject([
    { id: 'sweep-0', state: 'waiting', exitCode: null },
    { id: 'sweep-1', state: 'waiting' },
    { id: 'broken', state: 'failed', exitCode: 3 },
  ]);
  expect((await getTaskLogs(ids, options)).map(({ text }) => text)).toEqual(['', '', 'boom\n']);
  expect((await cancelTasks(ids, options)).map(({ canceled }) => canceled)).toEqual([true, true, false]);
  expect(await waitForTasks(['sweep'])).toMatchObject([{ state: 'canceled' }, { state: 'canceled' }]);
});
