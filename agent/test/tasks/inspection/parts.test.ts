import { chmodSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { frameLine, parseFrames } from '@synkti/core/tasks/inspection/frames';
import { bellPauseMs } from '@synkti/core/tasks/inspection/protocol';
import { outOfMemoryScore } from '@synkti/core/tasks/memory-scores';
import { parseNotes, withCommand, writeNotes } from '@synkti/core/tasks/queue/reports/notes';
import { HOUR_MS } from '@synkti/core/units';
import { expect, it, onTestFinished } from 'vitest';
import { readAfter } from '../../../drivers/log-file.ts';
import { TreeWalk } from '../../../tasks/inspection/tree.ts';
import { newRoot } from '../world.ts';

function newFolder(): string {
  const root = newRoot();
  onTestFinished(() => rmSync(root, { recursive: true }));
  return root;
}

it('an hour in which nobody looks costs less than $0.001', () => {
  expect((HOUR_MS / bellPauseMs(HOUR_MS)) * (0.0004 / 1_000)).toBeLessThan(0.001);
});

it.each([
  [1_000, 14_000, 14_000],
  [1_000, 14_000, 500],
  [14_000, 14_000, 14_000],
  [8_000, 100, 100],
])('the kernel ends the smallest command before a task with %i MiB that uses %i', (requestMiB, usedMiB, largestMiB) => {
  const use = { requestMiB, usedMiB, largestMiB };
  const grownMiB = largestMiB + 1_500;
  expect(grownMiB + 16 * outOfMemoryScore(use, [use], 16_000, true)).toBeLessThan(16_000);
});

it('a walk reads only what the user of the task may read, and nothing of Synkti', async () => {
  const workFolder = newFolder();
  for (const name of ['closed', 'unlisted']) mkdirSync(join(workFolder, name));
  for (const name of ['closed/a', 'unlisted/a', 'open', 'private', '.synkti-run'])
    writeFileSync(join(workFolder, name), '');
  const modes = { '.': 0o755, closed: 0o744, unlisted: 0o711, open: 0o644, private: 0o640 };
  for (const [name, mode] of Object.entries(modes)) chmodSync(join(workFolder, name), mode);
  const read: string[] = [];
  for await (const found of new TreeWalk({ workFolder, aliases: [], user: 70_000 }).files([])) {
    if ('open' in found) await found.open().then((handle) => handle.close().then(() => read.push(found.path)), String);
  }
  expect(read).toEqual(['open']);
});

it('a client skips unknown frames, and rejects a cut answer and a path that leaves its folder', () => {
  const parse = (text: string) => parseFrames(Buffer.from(text));
  const line = frameLine({ type: 'stdout' }, 2);
  expect(parse(`{"type":"later","length":1}\n\n${line}a\n`)).toEqual({
    ok: true,
    value: [{ type: 'stdout', payload: Buffer.from('a\n') }],
  });
  const outside = frameLine({ type: 'file', path: '../a', size: 0, isExecutable: false }, 0);
  expect([`${line}a`, line.trim(), outside].map((text) => parse(text).ok)).toEqual([false, false, false]);
});

it('a log goes on where its reader is, and from its start after a rotation', () => {
  const path = join(newFolder(), 'log');
  const after = (endByte: number): string => String(readAfter(path, { part: 0, endByte }, 2).bytes);
  expect(after(0)).toBe('');
  writeFileSync(path, 'abcd');
  expect([1, 3, 4, 5].map(after)).toEqual(['bc', 'd', '', 'ab']);
  writeFileSync(`${path}.1`, '');
  expect(after(1)).toBe('ab');
});

it('the notes have one line for each of the last 500 commands', () => {
  let commands: readonly string[] = [];
  for (let n = 1; n <= 501; n++) commands = withCommand(commands, n, 0, ['echo', 'a\nb']);
  const notes = parseNotes(writeNotes(commands));
  expect([notes.length, notes[0]]).toEqual([
    500,
    String.raw`Command 2 of tasks exec, 1970-01-01 00:00:00 UTC: "echo 'a\nb'"`,
  ]);
});
