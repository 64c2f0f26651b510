/** One continued sweep through the real command line, worker, and host. The long tests of this folder have the details. */

import { chmodSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { MARK, openLab } from './lab.ts';

it('copies the record of a member that is done, and the checkpoint of one that has failed', async () => {
  const lab = await openLab();
  onTestFinished(() => lab.close());
  lab.startNode();
  const submit = (flags: string) =>
    lab.synkti(
      ...`submit ${flags} --each X=good,bad --workdir job --checkpoint ckpt --output out --retries 0 -- sh run.sh`.split(
        ' ',
      ),
    );
  const start = `cat version >> ckpt/versions; : > stray; echo $X; sleep 0.05; ${MARK}`;
  lab.write({ 'run.sh': `${start}; [ $X$(cat version) != bad1 ] && cp ckpt/* out`, version: '1', 'out/given': '' });
  await submit('--id old --env RATE=hunter2');
  await lab.settle();
  lab.write({ version: '2', 'ckpt/added': 'by the user' });
  chmodSync(join(lab.directory, 'job/run.sh'), 0o755);
  const { out, said } = await submit('--id new --continue old --json');
  const tasks = await lab.settle();

  expect(said).not.toContain('hunter2');
  expect(JSON.parse(out).continued[0].differences).toEqual([
    { kind: 'variable', name: 'RATE', change: 'removed' },
    { kind: 'file', name: 'ckpt/added', change: 'added' },
    { kind: 'file', name: 'run.sh', change: 'changed' },
    { kind: 'file', name: 'version', change: 'changed' },
  ]);
  expect((await lab.get('new')).files).toMatchObject({
    '0/versions': '1',
    '1/versions': '12',
    '1/added': 'by the user',
  });
  const { tail, output, attempts } = tasks.get('old-0')?.lease ?? {};
  const realRun = { task: 'old-0.1', startedMs: attempts?.[0]?.startedMs, executions: 1 };
  expect(tasks.get('new-0')?.lease).toMatchObject({ tail, output, realRun, checkpoint: null });
  expect((await lab.synkti('tasks', 'show', 'new-0')).said).toMatch(
    /Real run old-0, for .*Discarded 1 file.*carried over from old-0/,
  );
});
