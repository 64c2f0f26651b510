/**
 * The light wheel with the programs of others: scikit-learn, Dask, and Jupyter through a notice and a crash, the manual's
 * examples, and CPython's tests. Run it with `node --conditions=synkti-source test/integ/python/run.ts` after
 * `npm run prepack`. With the argument `faults` or `local`, it runs only that half. Many installations of Python lack
 * the module `test`: PYTHON_WITH_TESTS names one that has it.
 */
import { cpSync, existsSync, mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { check, journey, ROOT, say, type User } from '../journeys/shell.ts';
import { startLab } from './lab.ts';

const PROGRAMS = ['search', 'graph', 'cells', 'steps'];

async function throughFaults(user: User): Promise<void> {
  const [project, MARKS] = [join(user.folder, 'project'), join(user.folder, 'marks')];
  cpSync(join(import.meta.dirname, 'project'), project, { recursive: true });
  mkdirSync(MARKS);
  const { cloud, environment } = await startLab(user.folder, 'm7i.2xlarge', 0.25);
  Object.assign(user.environment, environment, { MARKS });
  const programs = PROGRAMS.map((name) => user.start(`python ${name}.py`, project));
  try {
    const lost: string[] = [];
    const hasAll = (id: string): boolean =>
      !lost.includes(id) && PROGRAMS.every((name) => existsSync(join(MARKS, `${name}.${id}`)));
    while (lost.length < 2) {
      const early = await Promise.race([sleep(1_000), ...programs.map(({ ended }) => ended)]);
      if (early !== undefined) check(false, 'each program waits for both faults', early.output);
      const node = cloud.instances().find(({ instanceId }) => hasAll(instanceId))?.instanceId;
      if (node === undefined) continue;
      if (lost.length === 0) cloud.interrupt(node);
      else cloud.fail(node);
      say(`${lost.push(node) === 1 ? 'Notice for' : 'Crash of'} ${node}`);
    }
    for (const [at, { ended }] of programs.entries()) {
      const { code, output } = await ended;
      check(code === 0, `${PROGRAMS[at]}.py has its plain result after a notice and a crash`, output);
    }
  } finally {
    for (const { child } of programs) child.kill();
    await cloud.stop();
  }
}

async function onLocalCluster(user: User): Promise<void> {
  const pages = ['docs/python.md', 'docs/checkpoints.md'].map((page) => readFileSync(join(ROOT, page), 'utf8'));
  const blocks = [...pages.join('\n').matchAll(/```python\n([\s\S]*?)```/g)];
  const cwd = join(user.folder, 'manual');
  try {
    for (const word of ['executor.map', 'initializer', 'key=fold', 'GridSearchCV', 'optuna']) {
      const code = blocks.find(([block]) => block.includes(word))?.[1] ?? '';
      const expected = /print\(.*\) {2}# (.+)/.exec(code)?.[1] ?? 'a line with print';
      user.write('manual/example.py', code);
      const output = user.shell('python example.py', { cwd });
      check(output.split('\n').includes(expected), `the manual's example with ${word} prints ${expected}`, output);
    }
    // A task ends a moment after its results arrive, and only an idle cluster restarts with another Python.
    await user.repeat('synkti tasks --local', /^(\d+) tasks: \1 done$/m);
    const python = `PYTHONPATH=$(echo ../.venv/lib/*/site-packages) ${process.env.PYTHON_WITH_TESTS ?? 'python'}`;
    const report = user.shell(`${python} ${join(import.meta.dirname, 'cpython.py')}`, { cwd });
    check(/^Ran \d\d+ tests/m.test(report), `CPython's tests pass: ${/^Ran .*/m.exec(report)}`, report);
  } finally {
    user.shell('synkti down --local --yes');
  }
}

await journey(async (user) => {
  user.packWheels();
  user.shell('python3 -m venv .venv');
  user.shell(
    '.venv/bin/pip install --quiet --no-compile wheels/synkti_light-*.whl scikit-learn dask optuna nbclient ipykernel',
  );
  Object.assign(user.environment, { HOME: user.folder, PATH: `${user.folder}/.venv/bin:${process.env.PATH}` });
  const refusal = user.shell('python -c "from synkti import SynktiCluster"', { codes: [1] });
  check(
    refusal.includes('install the full wheel') && !user.shell('pip list').includes('jsii'),
    'the light wheel has no CDK',
    refusal,
  );
  if (!process.argv.includes('faults')) await onLocalCluster(user);
  if (!process.argv.includes('local')) await throughFaults(user);
});
