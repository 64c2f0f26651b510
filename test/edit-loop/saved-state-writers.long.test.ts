/** `--results-from` with commands that do not tell which program they start: see python/synkti/_writers.py. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type Lab, openLab } from './lab.ts';

const CODE = `import sys, synkti.checkpoint as c
n, folder = c.load(0), c.load_folder()
print(n, (folder / "n").read_text() if folder else 0)
c.save(n + 1)
with c.save_folder() as draft: (draft / "n").write_text(str(n + 1))
`;

const TAKE = ['--without', 'state-check'];

let lab: Lab;
beforeEach(async () => {
  for (const name of ['VIRTUAL_ENV', 'CONDA_PREFIX', 'PYTHONPATH']) vi.stubEnv(name, undefined);
  lab = await openLab();
  lab.startNode();
  lab.write({
    'run.sh': 'for name; do python3 $name.py || exit; done',
    'a.py': CODE,
    'b.py': CODE,
    'fail.py': 'raise SystemExit(1)',
    'old.py': `import pickle, os; pickle.dump(7, open(os.environ["SYNKTI_CHECKPOINT_DIR"] + "/synkti-state.pickle", "wb"))`,
  });
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await lab.close();
});

const run = (id: string, ...words: string[]) => lab.synkti('run', '--id', id, '--workdir', 'job', ...words);

it.each([[[]], [['--checkpoint', '.']]])('passes a state only to the script that saved it with %j', async (flags) => {
  await run('one', ...flags, 'sh', 'run.sh', 'a');
  expect((await run('two', ...flags, '--results-from', 'one', 'sh', 'run.sh', 'a')).out).toBe('1 1\n');
  // Within one task, a second program needs a key.
  const other = await run('three', ...flags, '--results-from', 'two', ...TAKE, 'sh', 'run.sh', 'b', 'a');
  expect([other.out, other.said]).toEqual(['0 0\n', expect.stringMatching(/because a\.py saved it.*key=/)]);
});

it('passes a state without a record, and that of a continued task, to any script', async () => {
  await run('one', 'sh', 'run.sh', 'old');
  expect((await run('two', '--results-from', 'one', ...TAKE, 'sh', 'run.sh', 'a', 'fail')).out).toBe('7 0\n');
  expect((await run('three', '--continue', 'two', 'sh', 'run.sh', 'b')).out).toBe('8 8\n');
});

it('does not advise continuing from a state that lacked a key', async () => {
  const { code, said } = await run('one', 'sh', 'run.sh', 'a', 'b');
  expect([code, said]).toEqual([1, expect.stringContaining('(unsafe load)')]);
  expect(said).not.toContain('--continue');
});

it('fails for the same cause if the command ignores that error', async () => {
  const { code, said } = await run('one', 'sh', '-c', 'sh run.sh a b; true');
  expect([code, said]).toEqual([1, expect.stringContaining('(unsafe load)')]);
});
