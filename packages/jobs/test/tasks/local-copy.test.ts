/** A live copy in a folder that its user changes at the same time. */
import { appendFileSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { newRoot } from '@synkti/agent/test/tasks/world';
import { expect, it, onTestFinished } from 'vitest';
import { LocalCopy, OutOfStep } from '../../src/tasks/inspection/local-copy.ts';

function open(force = false) {
  const folder = newRoot();
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const copy = new LocalCopy(folder, 'job', force);
  async function send(offset: number, text: string, path = 'a'): Promise<string | null> {
    copy.addData(offset, Buffer.from(text));
    return copy.finishFile({ type: 'file', path, size: offset + text.length, isExecutable: false });
  }
  return { folder, copy, send };
}

it.each(['folder', 'temporary file'])('asks again if the %s is deleted within a file', async (what) => {
  const { folder, copy, send } = open();
  copy.addData(0, Buffer.from('12'));
  rmSync(what === 'folder' ? folder : join(folder, readdirSync(folder)[0] ?? ''), { recursive: true });
  await expect(send(2, '34')).rejects.toThrow(OutOfStep);
});

it.each([true, false])('never adds to a file that its user has edited, with force: %s', async (force) => {
  const { folder, send } = open(force);
  await send(0, '12');
  writeFileSync(join(folder, 'a'), 'mine');
  expect(await send(2, '34').catch((error) => error)).toEqual(
    force ? expect.any(OutOfStep) : expect.stringContaining('--force'),
  );
  expect(readFileSync(join(folder, 'a'), 'utf8')).toBe('mine');
});

it('keeps its ledger short and its own, also after a cut line', async () => {
  const { folder, send } = open();
  const ledger = join(folder, '.synkti-live');
  appendFileSync(ledger, `${'\n["a","old"]'.repeat(11_000)}\n["cu`);
  await send(0, '12');
  for (const name of ['.synkti-live', '.synktiignore']) expect(await send(0, 'x', name)).toBeNull();
  expect(await new LocalCopy(folder, 'job', false).list(() => true)).toMatchObject([{ path: 'a', size: 2 }]);
  expect([readFileSync(ledger, 'utf8').length < 100, readdirSync(folder)]).toEqual([true, ['.synkti-live', 'a']]);
});
