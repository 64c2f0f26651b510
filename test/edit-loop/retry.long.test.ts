/** `tasks retry` between the end of a task and its record. The truth is the plain run, and what the program notes itself. */

import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { filesIn, openLab } from './lab.ts';

const PROGRAM = 'echo "$SYNKTI_RUN" >> "$LAB/starts"; mkdir -p out; sort input > out/sorted';

it('waits for the record, runs once more, and has the result of the plain run', async () => {
  const lab = await openLab();
  let allowJournals = () => {};
  onTestFinished(() => {
    allowJournals();
    return lab.close();
  });
  for (const folder of ['job', 'plain']) lab.write({ 'run.sh': PROGRAM, input: 'b\nc\na\n' }, folder);
  const plain = join(lab.directory, 'plain');
  execFileSync('sh', ['run.sh'], { cwd: plain, env: { ...process.env, LAB: plain } });

  lab.startNode(new Promise((resolve) => (allowJournals = resolve)));
  await lab.synkti('submit', '--id', 'fit', '--workdir', 'job', '--output', 'out', '--', 'sh', 'run.sh');
  await lab.settle(({ state }) => state === 'done');
  const retrying = lab.synkti('tasks', 'retry', 'fit', '--from-start', '--json');
  const waitingLine = expect.stringContaining('fit has just ended. Waiting');
  await vi.waitFor(() => expect(process.stderr.write).toHaveBeenCalledWith(waitingLine), { timeout: 30_000 });
  allowJournals();

  const { code, out } = await retrying;
  expect([code, JSON.parse(out).tasks]).toEqual([0, [{ id: 'fit', run: 2, resume: null }]]);
  await lab.settle();
  expect((await lab.get('fit')).files).toEqual(filesIn(join(plain, 'out')));
  expect(readFileSync(join(lab.directory, 'starts'), 'utf8')).toBe('1\n2\n');
});
