/**
 * Real tools judge what `synkti run --local` gives a task: Jupyter's kernel, DVC, MLflow, and R. It needs PyPI and
 * conda-forge. The arguments select projects, for example `notebook git`.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, type User } from './shell.ts';

function notebookOf(...sources: string[]): string {
  const outputs = [{ output_type: 'stream', name: 'stdout', text: 'outdated' }];
  const cells = sources.map((source, id) => ({
    id: `${id}`,
    cell_type: 'code',
    metadata: {},
    execution_count: 9,
    outputs,
    source,
  }));
  const kernelspec = { name: 'my-laptop', display_name: 'Mine', language: 'python' };
  return JSON.stringify({ nbformat: 4, nbformat_minor: 5, metadata: { kernelspec }, cells });
}

/** Runs a command that must fail, and then the command in its last line. */
function followAdvice(user: User, command: string, cwd: string): string {
  const said = user.shell(`${command} 2>&1`, { cwd, codes: null });
  const advice = /Run this instead:\n(.*)\n$/.exec(said)?.[1];
  check(advice !== undefined, `${command} ends with a corrected command`, said);
  return user.shell(advice ?? '', { cwd });
}

const PROJECTS: Readonly<Record<string, (user: User, cwd: string) => void>> = {
  notebook(user, cwd) {
    user.write('notebook/.gitignore', 'data/');
    user.write('notebook/data/n', '21');
    user.write(
      'notebook/nb/fit.ipynb',
      notebookOf('print("first")', 'n = int(open("../da" + "ta/n").read())', '2 * n'),
    );
    const said = followAdvice(user, 'synkti run --local --id nb nb/fit.ipynb', cwd);
    const [failed, done] = ['nb', 'nb-v2'].map((id) =>
      readFileSync(join(cwd, 'synkti-results', id, 'nb/fit.ipynb'), 'utf8'),
    );
    check(
      /FileNotFoundError/.test(`${failed}`) && !/outdated/.test(`${failed}`),
      'a failed notebook has only new outputs',
      failed,
    );
    check(/"42"/.test(`${done}`) && /^first\n42$/m.test(said), 'the notebook and the log have the outputs', said);
  },

  git(user, cwd) {
    // Later releases of GitPython need a newer Git than Debian's, also without Synkti.
    user.write('git/requirements.txt', 'dvc\nmlflow-skinny\ngitpython==3.2.1\n');
    user.write('git/.dvc/config', '[core]\nanalytics = false\ncheck_update = false\n');
    user.write('git/.env', 'A=1');
    user.write(
      'git/dvc.yaml',
      'stages:\n  fit:\n    cmd: python fit.py > tags\n    deps: [fit.py]\n    outs: [tags]\n',
    );
    user.write('git/fit.py', 'from mlflow.tracking.context.registry import resolve_tags\nprint(resolve_tags())\n');
    user.shell('git init -q && git add -A && git -c user.name=a -c user.email=a@example.com commit -qm a', { cwd });
    followAdvice(user, 'synkti run --local --id dvc --env DO_NOT_TRACK dvc repro', cwd);
    const tags = readFileSync(join(cwd, 'synkti-results/dvc-v2/tags'), 'utf8');
    check(tags.includes(user.shell('git rev-parse HEAD', { cwd }).trim()), 'MLflow finds the commit under DVC', tags);
    check(!existsSync(join(cwd, 'synkti-results/dvc-v2/.git')), 'the repository is no result');
  },

  r(user, cwd) {
    user.write('r/fit.R', 'library(stats)\ncat(zoo::rollsum(1:3, 2), commandArgs(TRUE), "\\n")\n');
    const said = followAdvice(user, 'synkti run --local fit.R word', cwd);
    check(said.includes('3 5 word'), 'the script runs with R and its package', said);
  },
};

await journey(async (user) => {
  user.install();
  user.shell('mkdir home');
  Object.assign(user.environment, { HOME: join(user.folder, 'home'), DO_NOT_TRACK: 'true' });
  const wanted = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PROJECTS);
  try {
    for (const name of wanted) PROJECTS[name]?.(user, join(user.folder, name));
  } finally {
    user.shell('synkti down --local --yes', { codes: null });
  }
});
