/**
 * A researcher copies each recipe of docs/dependencies.md for a project that is a package, edits the code, and runs it
 * again, also with `submit`. The arguments select recipes, for example `uv conda`.
 */
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, ROOT, type User } from './shell.ts';

const PAGE = readFileSync(join(ROOT, 'docs/dependencies.md'), 'utf8');

function commandBelow(heading: string): string {
  const [section = ''] = PAGE.split(`\n### ${heading}\n`)[1]?.split('\n### ') ?? [];
  const command = [...section.matchAll(/^```sh\n([\s\S]*?)\n```/gm)][0]?.[1];
  if (command === undefined) throw new Error(`The page has no command below "${heading}".`);
  return command;
}

/** Makes the two replacements that the page describes. */
function asSubmit(command: string): string {
  const [, start, end] =
    /Replace `run` with `(.+?)`, and `train\.py` with `(.+?)`/.exec(PAGE.replace(/\s+/g, ' ')) ?? [];
  return command.replace('synkti run', `synkti ${start} --wait`).replace(/train\.py$/, `${end}`);
}

const APP = `import { App, aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from 'synkti';

const stack = new Stack(new App(), 'Lab');
// uv has its own list of certificate authorities, which lacks that of a company's package mirror.
const environment = process.env.SSL_CERT_FILE ? { SSL_CERT_FILE: process.env.SSL_CERT_FILE } : {};
new SynktiCluster(stack, 'Lab', { vpc: new ec2.Vpc(stack, 'Vpc'), capacity: { desired: 1 }, workload: Workload.tasks({ environment }) });
`;

const PYPROJECT = `[project]
name = "forecast"
version = "1.2.3"
readme = "README.md"
requires-python = ">=3.10"
dependencies = ["six==1.17.0"]

[build-system]
requires = ["hatchling"]
build-backend = "hatchling.build"
`;

const ENVIRONMENT = `name: forecast
channels: [conda-forge, defaults]
dependencies:
  - python=3.12
  - pip
  - pip:
      - -r requirements.txt
      - -e .
`;

/** A new installation, even at the same path, changes the time of the dependency's inode. */
const codeOf = (word: string): string => `import os, six

def main():
    print("result: ${word}", os.path.realpath(six.__file__), os.stat(six.__file__).st_ctime_ns)
`;

interface Recipe {
  readonly command: string;
  readonly files?: Readonly<Record<string, string>>;
  /** Writes the lock file on the user's machine. */
  readonly lock?: string;
}

const RECIPES: Readonly<Record<string, Recipe>> = {
  pip: { command: commandBelow('requirements.txt'), files: { 'requirements.txt': 'six==1.17.0\n' } },
  uv: { command: commandBelow('uv'), lock: 'uv lock' },
  poetry: { command: commandBelow('Poetry'), lock: 'uvx poetry lock' },
  conda: {
    command: commandBelow('conda').replace('--setup-file', '--setup-file requirements.txt --setup-file'),
    files: { 'environment.yml': ENVIRONMENT, 'requirements.txt': 'six==1.17.0\n' },
  },
};

function follow(user: User, name: string, { command, files, lock }: Recipe): void {
  const cwd = join(user.folder, name);
  const project = { 'pyproject.toml': PYPROJECT, 'README.md': '', 'train.py': 'import forecast\nforecast.main()\n' };
  for (const [path, text] of Object.entries({ ...project, ...files })) user.write(`${name}/${path}`, text);
  if (lock !== undefined) user.shell(`../tools/bin/${lock}`, { cwd });
  const run = (word: string, text: string): string => {
    user.write(`${name}/src/forecast/__init__.py`, codeOf(word));
    const output = user.shell(text.replace('node_modules/', '../node_modules/'), { cwd });
    const [, shown, installation = ''] = /^result: (\w+) (.*)$/m.exec(output) ?? [];
    check(shown === word, `${name}: the result is that of the ${word} code`, output);
    return installation;
  };
  const first = run('first', command);
  check(/\/python\/lib\/python3\.\d+\/site-packages\/six\.py \d+$/.test(first), `${name}: the setup installs`, first);
  check(run('edited', command) === first, `${name}: an edit installs nothing again`);
  run('submitted', asSubmit(command));
}

await journey(async (user) => {
  user.install();
  // The user's uv is not on the PATH, because the nodes of a rehearsal would find it there.
  user.shell('python3 -m venv tools && tools/bin/pip install --quiet uv');
  for (const name of ['aws-cdk-lib', 'constructs']) {
    symlinkSync(join(ROOT, 'node_modules', name), join(user.folder, 'node_modules', name));
  }
  user.write('app.mjs', APP);
  await user.during('synkti rehearse --app "node app.mjs"', () => {
    const wanted = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(RECIPES);
    for (const [name, recipe] of Object.entries(RECIPES)) if (wanted.includes(name)) follow(user, name, recipe);

    user.write('bare/train.py', '');
    for (const rest of [`--setup 'PATH=/nowhere; uv sync' -- true`, '--env PATH=/nowhere -- uv run train.py']) {
      const output = user.shell(`synkti submit --workdir bare --retries 0 --wait ${rest}`, { codes: [1, 127] });
      check(output.includes('docs/dependencies.md#uv'), 'a task that finds no uv points to the recipe', output);
    }
  });
});
