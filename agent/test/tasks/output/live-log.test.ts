/** A node copies the log of a running task to the bucket, and a user reads it from there. */
import { appendFileSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { queueReader } from '@synkti/aws/tasks/reader';
import type { TaskView } from '@synkti/aws/tasks/view';
import { LIVE_LOG_BYTES } from '@synkti/core/tasks/queue/reports/live-log';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { bytesAfter, type LiveCopy, readLiveLog, readLog } from '@synkti/jobs/reports';
import { attemptOf, FakeQueue, leaseOf, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { expect, it, onTestFinished } from 'vitest';
import { LiveLog } from '../../../tasks/output/live-log.ts';

function runningTask() {
  const folder = mkdtempSync(join(tmpdir(), 'live-log-'));
  const logPath = join(folder, 'task.log');
  const [queue, spec] = [new FakeQueue(), specOf('a')];
  const node = { puts: 0, isDown: false, warnings: [] as string[] };
  const put = async (key: string, body: Uint8Array): Promise<void> => {
    if (node.isDown) throw new Error('S3 is down.');
    node.puts++;
    queue.put(key, Buffer.from(body).toString());
  };
  const log = (_: string, code: string): void => void node.warnings.push(code);
  const live = new LiveLog({ spec, fencingToken: 2, logPath, transfer: { put }, log });
  onTestFinished(() => {
    live.close();
    rmSync(folder, { recursive: true });
  });
  queue.submit(spec);
  return {
    node,
    live,
    logPath,
    async print(text: string): Promise<LiveCopy> {
      appendFileSync(logPath, text);
      await live.upload();
      return (await readLiveLog(queue, spec, 2)) as LiveCopy;
    },
    async read(state: Lease['state'], change: Partial<Lease> = {}): Promise<string> {
      queue.hold(leaseOf(spec, state, { fencingToken: 2, ...change }));
      return readLog(queue, (await queueReader(queue, 60_000).read(['a'])).tasks[0] as TaskView);
    },
  };
}

it('sends a log only if it has changed, and not after the end', async () => {
  const { node, live, print, read } = runningTask();
  for (const text of ['', 'one\n', '', 'two\n']) await print(text);
  live.close();
  await print('three\n');
  expect(node.puts).toBe(2);
  expect(await read('held')).toBe('one\ntwo\n');
});

it('shows the copy instead of the tail of an earlier execution, but not instead of its own', async () => {
  const { print, read } = runningTask();
  await print('so far\n');
  expect(await read('held', { tail: 'earlier\n' })).toBe('so far\n');
  expect(await read('failed', { tail: 'earlier\n', attempts: [attemptOf(2, { end: 'lost' })] })).toBe('so far\n');
  expect(await read('done', { tail: 'so far\nall\n' })).toBe('so far\nall\n');
});

it('warns once while S3 fails, and catches up', async () => {
  const { node, print } = runningTask();
  node.isDown = true;
  for (const text of ['one\n', 'two\n']) await print(text);
  node.isDown = false;
  expect(String((await print('')).bytes)).toBe('one\ntwo\n');
  expect(node.warnings).toEqual(['task-log-not-saved']);
});

it('lets a reader continue after equal lines, a flood, and a rotation', async () => {
  const { logPath, print } = runningTask();
  const first = await print('tick\n');
  const second = await print('tick\n');
  expect(bytesAfter(second, first)).toEqual({ bytes: Buffer.from('tick\n'), hasGap: false });
  expect(bytesAfter(second, second)).toEqual({ bytes: Buffer.alloc(0), hasGap: false });
  const flood = await print('x'.repeat(LIVE_LOG_BYTES + 1));
  expect(flood.bytes).toHaveLength(LIVE_LOG_BYTES);
  expect(bytesAfter(flood, second).hasGap).toBe(true);
  renameSync(logPath, `${logPath}.1`);
  writeFileSync(logPath, '');
  const rotated = await print('new\n');
  expect(String(rotated.bytes.subarray(-6))).toBe('xxnew\n');
  expect(bytesAfter(rotated, flood)).toEqual({ bytes: Buffer.from('new\n'), hasGap: true });
});
