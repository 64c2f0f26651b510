/**
 * A researcher runs a project of each kind with `synkti run --local`, edits it, and runs it again. Each names our wheel,
 * which no node may install. It needs PyPI and conda-forge. The arguments select projects, for example `uv conda`.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { zip } from '@synkti/aws/zip';
import { check, journey, type User } from './shell.ts';

const WHEEL = 'synkti-0.7.0-py3-none-any.whl';

/** Returns a wheel without code. */
function wheelOf(name: string, version: string, requires: string): Buffer {
  const files = {
    METADATA: `Metadata-Version: 2.1\nName: ${name}\nVersion: ${version}\nRequires-Dist: ${requires}\n`,
    WHEEL: 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
    RECORD: '',
  };
  return zip(
    Object.entries(files).map(([file, text]) => ({
      path: `${name}-${version}.dist-info/${file}`,
      bytes: Buffer.from(text),
    })),
  );
}

const pyproject = (dependencies: string, more = ''): string => `[project]
name = "forecast"
version = "1.2.3"
readme = "README.md"
requires-python = ">=3.9,<4"
dependencies = [${dependencies}]
optional-dependencies = { fast = ["six==1.16.0"] }
scripts = { train = "forecast:main" }

[build-system]
requires = ["setuptools"]
build-backend = "setuptools.build_meta"
${more}`;
const BOTH = '"six==1.16.0", "synkti"';
const FROM_WHEEL = `synkti = { path = "../wheels/${WHEEL}" }\n`;

/** A new installation, even at the same path, changes the time of the dependency's inode. */
const codeOf = (word: string, first = ''): string => `import os, six
from importlib import metadata
${first}

def main():
    installed = {one.metadata["Name"] for one in metadata.distributions(path=[os.path.dirname(six.__file__)])}
    print("${word}", six.__version__, metadata.version("forecast"), sorted(installed & {"synkti", "jsii"}))
    with open("installation", "w") as file:
        print(os.path.realpath(six.__file__), os.stat(six.__file__).st_ctime_ns, file=file)
`;
const SCRIPT = 'import forecast\nforecast.main()\n';

interface Kind {
  readonly files: Readonly<Record<string, string | Buffer>>;
  /** Writes the lock file on the user's machine. */
  readonly lock?: string;
  /** A further line of the package. */
  readonly line?: string;
  readonly isBuilt?: boolean;
}

const KINDS: Readonly<Record<string, Kind>> = {
  inline: { files: { 'train.py': `# /// script\n# dependencies = [${BOTH}]\n# ///\n${SCRIPT}` } },
  uv: { files: { 'pyproject.toml': pyproject(BOTH, `[tool.uv.sources]\n${FROM_WHEEL}`) }, lock: 'uv lock' },
  poetry: {
    files: { 'pyproject.toml': pyproject(BOTH, `[tool.poetry.dependencies]\n${FROM_WHEEL}`) },
    lock: 'uvx poetry lock',
  },
  conda: {
    files: {
      'environment.yml':
        'channels: [conda-forge]\nvariables: {LEVEL: 3.10}\ndependencies:\n- python=3.12\n- pip:\n  - synkti\n  - -e .[fast]\n',
    },
    line: 'assert os.environ["LEVEL"] == "3.10" and six.__file__.startswith(os.environ["CONDA_PREFIX"])',
  },
  pip: {
    files: {
      'requirements.txt': '-e .\n-r more/base.txt\n./plugin-1-py3-none-any.whl\n',
      'more/base.txt': '-c pins.txt\nsix\n',
      'more/pins.txt': 'six==1.16.0\n',
      'plugin-1-py3-none-any.whl': wheelOf('plugin', '1', 'synkti'),
    },
  },
  pyproject: { files: { 'pyproject.toml': pyproject(BOTH, `[tool.uv.sources]\n${FROM_WHEEL}`) } },
  built: {
    files: {
      'requirements.txt': '-e .[fast]\n-e libs/util\n',
      'setup.py': 'import setuptools\nopen("src/forecast/made.py", "w").close()\nsetuptools.setup()\n',
      'libs/util/pyproject.toml': '[project]\nname = "util"\nversion = "1"\n',
      'libs/util/src/util.py': '',
    },
    line: 'import forecast.made, util; assert util.__file__.startswith(os.getcwd())',
    isBuilt: true,
  },
};

function follow(user: User, name: string, { files, lock, line, isBuilt }: Kind): void {
  const cwd = join(user.folder, name);
  const project = { 'pyproject.toml': pyproject(''), 'README.md': '', 'train.py': SCRIPT, ...files };
  for (const [path, content] of Object.entries(project)) user.write(`${name}/${path}`, content);
  if (lock !== undefined) user.shell(`../tools/bin/${lock}`, { cwd });
  const run = (word: string, program: string): string => {
    const id = `${name}-${word}`;
    user.write(`${name}/src/forecast/__init__.py`, codeOf(word, line));
    const said = user.shell(`synkti run --local --id ${id} ${program} > ../log`, { cwd, codes: null });
    const log = readFileSync(join(user.folder, 'log'), 'utf8');
    check(log === `${word} 1.16.0 1.2.3 []\n`, `${id} prints its result, and nothing else`, log + said);
    check(said.includes(`synkti-results/${id} (1 file,`), `${id} downloads its one file`, said);
    return readFileSync(join(cwd, 'synkti-results', id, 'installation'), 'utf8');
  };
  const isReused = run('first', 'train.py') === run('edited', name === 'inline' ? 'python train.py' : 'train');
  check(isReused !== (isBuilt === true), `${name}: an edit repeats the setup only if that builds the code`);
}

await journey(async (user) => {
  user.install();
  // The user's uv is not on the PATH, because the local node would find it there.
  user.shell('python3 -m venv tools && tools/bin/pip install --quiet uv && mkdir home');
  user.write(`wheels/${WHEEL}`, wheelOf('synkti', '0.7.0', 'jsii'));
  user.environment.HOME = join(user.folder, 'home');
  const wanted = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(KINDS);
  try {
    for (const [name, kind] of Object.entries(KINDS)) if (wanted.includes(name)) follow(user, name, kind);
  } finally {
    user.shell('synkti down --local --yes', { codes: null });
  }
});
