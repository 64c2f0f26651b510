import type { TaskView } from '@synkti/aws/tasks/view';
import { liveLogKey, logKey } from '@synkti/core/tasks/queue/keys';
import { liveLogHeader, TRUNCATION_MARKER } from '@synkti/core/tasks/queue/reports/live-log';
import { MIB } from '@synkti/core/units';
import { expect, it } from 'vitest';
import { LogPrinter, type PrinterOptions } from '../src/tasks/log-printer.ts';

const lease = { tail: '', attempts: [{ fencingToken: 1, end: 'done' }] };
const TASK = { id: 'a', key: 'a.1', run: 1, state: 'done', lease } as unknown as TaskView;

/** Prints the start of an output as a stream, and the rest from a stored log that lacks its first `cutBytes`. */
async function follow(output: Buffer, streamedBytes: number, cutBytes = 0, hasLastCopy = true) {
  const marker = Buffer.from(cutBytes > 0 ? TRUNCATION_MARKER : '');
  const objects = new Map([[logKey(TASK, 1), Buffer.concat([marker, output.subarray(cutBytes)])]]);
  const header = Buffer.from(liveLogHeader({ part: 0, endByte: output.length }));
  if (hasLastCopy) objects.set(liveLogKey(TASK, 1), Buffer.concat([header, output.subarray(-100)]));
  const store = {
    list: async (prefix: string) => ({
      entries: [...objects.keys()].filter((key) => key.startsWith(prefix)).map((key) => ({ key, etag: 'a' })),
    }),
    async copy(key: string, take: (bytes: Buffer) => unknown) {
      await take(objects.get(key) ?? Buffer.alloc(0));
      return objects.has(key);
    },
  };
  const chunks: Buffer[] = [];
  let said = '';
  const write = (chunk: Buffer) => chunks.push(chunk);
  const say = (text: string): void => {
    said += text;
  };
  const options = { store, write, say, session: { suggest: String }, signal: {}, isRun: true, fromStart: true };
  const printer = new LogPrinter(TASK, 1, false, options as unknown as PrinterOptions);
  await printer.printStreamed({ part: 0, endByte: streamedBytes, bytes: output.subarray(0, streamedBytes) });
  await printer.finish(TASK);
  return { printed: Buffer.concat(chunks), said };
}

it.each([
  ['all bytes', Buffer.from(Array.from({ length: 256 }, (_, byte) => byte)), 200],
  ['a byte order mark', Buffer.from('\ufeffa,b\r\n'), 1],
  ['a character in two parts', Buffer.from('Zürich'), 2],
  ['the marker of a cut log', Buffer.from(`${TRUNCATION_MARKER}a`), 0],
])('keeps %s', async (_, output, streamedBytes) => {
  expect(await follow(output, streamedBytes)).toEqual({ printed: output, said: '' });
});

it.each([
  ['has read beyond the cut', 2 * MIB, true, 10 * MIB, false],
  ['is behind the cut', MIB / 2, true, 9.5 * MIB, true],
  ['cannot know the place of the cut', 2 * MIB, false, 2 * MIB + 4, true],
])('prints the end, and tells the truth to a reader who %s', async (_, streamed, hasLastCopy, bytes, hasGap) => {
  const output = Buffer.concat([Buffer.alloc(10 * MIB, 'y\n'), Buffer.from('end\n')]);
  const { printed, said } = await follow(output, streamed, MIB, hasLastCopy);
  expect([printed.length, String(printed.subarray(-4))]).toEqual([hasLastCopy ? bytes + 4 : bytes, 'end\n']);
  expect(said).toMatch(hasGap ? /left out here.\nThe printed output is incomplete/ : /^$/);
});
