import { readJournal, type TaskView } from '@synkti/aws/tasks/view';
import { logKey } from '@synkti/core/tasks/queue/keys';
import { failureCause, readableChunks, readableLog } from '@synkti/jobs/reports';
import { FakeQueue, leaseOf, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { expect, it } from 'vitest';
import { writeLog } from '../../src/tasks/logs.ts';

const spec = specOf('a');

it('shows the last drawing of a progress bar, and no control characters', () => {
  expect(readableLog('start\r\n\r 10%|█\r 20%|██\r   \r\n\u001b[2Jend\n')).toBe('start\n 20%|██\n?[2Jend\n');
});

it('gives a bar a new line in each chunk, and joins other lines', () => {
  const chunks = ['st', 'art\r', '\n\r 10%', '\r 20%\r 30%\r', ' 40%', '\nend\n'];
  expect(chunks.map(readableChunks()).join('')).toBe('start\n 10%\n 30%\n 40%\nend\n');
});

it('keeps a character whole that lies in two chunks of a log', async () => {
  const queue = new FakeQueue();
  queue.put(logKey(spec, 1), '');
  queue.copy = async (_, write) => {
    for (const byte of Buffer.from('größe █\n')) await write(Buffer.from([byte]));
    return true;
  };
  const task = readJournal(JSON.stringify({ spec, lease: leaseOf(spec, 'done') }))[0] as TaskView;
  const written: unknown[] = [];
  const write = async (chunk: unknown): Promise<void> => void written.push(chunk);
  await writeLog(queue, task, { fencingToken: null, terminal: true, write, say: () => {} });
  expect(written.join('')).toBe('größe █\n');
});

it.each([
  ['The task reached its time limit of 1h.', 'time limit'],
  ['The task was ended by the signal SIGSEGV.', 'SIGSEGV'],
  ['the node ran out of memory, and the kernel ended the task', 'out of memory'],
  ['the task used more than its memory of 512 MiB', 'out of memory'],
])('names the cause that a node of 0.10.0 has written: %s', (line, cause) => {
  const tail = `step 7\n${line}\n`;
  expect(failureCause(leaseOf(spec, 'failed', { tail }))).toBe(cause);
  expect(failureCause(leaseOf(spec, 'done', { tail }))).toBeNull();
  expect(failureCause(leaseOf(spec, 'failed', { tail: `${tail}step 8\nTraceback\n` }))).toBeNull();
});

it('leaves out the colors of a progress bar, and shows other control codes as text', () => {
  expect(readableLog('15%|\u001b[32m##\u001b[0m|\u001b[K \u001b]0;title')).toBe('15%|##| ?]0;title');
});
