/** The reported values of a task through an interruption, a failure, and what follows them. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { wallMs } from '@synkti/core/time';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type Lab, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  for (const name of ['VIRTUAL_ENV', 'CONDA_PREFIX', 'PYTHONPATH']) vi.stubEnv(name, undefined);
  lab = await openLab();
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await lab.close();
});

/** It saves after steps 1 and 3. Its values tell which task and execution has reported them. */
const TRAIN = `import os, sys, time, synkti
who = int(os.environ["SYNKTI_FENCING_TOKEN"]) * (1 if os.environ["SYNKTI_TASK_ID"] == "fit" else 10)
for step in range(synkti.checkpoint.load(0), int(sys.argv[1])):
    synkti.report(timed=who)
    synkti.report(step=step, loss=who)
    if who == 1 and step == 2:
        open(os.environ["LAB"] + "/waits", "w").close()
        time.sleep(600)
    if who == 2 and step == 4: sys.exit(1)
    if step in (1, 3): synkti.checkpoint.save(step + 1)
`;

const run = (id: string, ...words: string[]) => lab.synkti('run', '--id', id, '--workdir', 'job', ...words);
const shown = async (id: string) => JSON.parse((await lab.synkti('tasks', 'show', id, '--json')).out);

it('has each piece of work once', async () => {
  const node = lab.startNode();
  lab.write({ 'a.py': TRAIN });
  const running = run('fit', 'a.py', '6');
  await expect.poll(() => existsSync(join(lab.directory, 'waits'))).toBe(true);
  node.push({ type: 'leaving', deadlineMs: wallMs(Date.now() + 120_000), cause: 'interruption' });
  await expect.poll(() => node.inFlight).toBe(0);
  await lab.stopNode();
  lab.startNode();
  expect((await running).code).toBe(1);

  expect(await shown('fit')).toMatchObject({
    result: null,
    reported: { step: 4, loss: 2 },
    series: {
      loss: { step: [0, 1, 2, 3, 4], value: [1, 1, 2, 2, 2], resumes: [{ step: 2 }] },
      timed: { value: [1, 1, 2, 2, 2] },
    },
  });
  expect((await lab.synkti('tasks', 'list')).said).toMatch(/step timed loss fit failed .* 4 2 2/);
  expect(JSON.parse((await lab.synkti('tasks', 'list', '--json')).out).tasks[0].reported.step).toBe(4);
  expect((await lab.synkti('tasks', 'show', 'fit')).said).toContain('loss 2 ▁▁███ 1 to 2 step 0 to 4');

  await run('fixed', '--continue', 'fit');
  const value = [1, 1, 2, 2, 10, 10];
  expect(await shown('fixed')).toMatchObject({ result: { step: 5 }, series: { loss: { value }, timed: { value } } });

  const { code, advice } = await run('more', '--continue', 'fixed', 'a.py', '7');
  expect([code, advice[0]]).toEqual([2, expect.arrayContaining(['--results-from', 'fixed'])]);
  await lab.synkti(...(advice[0] ?? []));
  expect((await shown('more')).series.loss.step).toEqual([4, 5, 6]);
});
