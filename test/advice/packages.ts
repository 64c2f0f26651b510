/** The scenarios of the advice on packages and programs. */
import { ACTIVATE, program, pyproject, type Scenario, SIX, type Trials, venvWith } from './scenario.ts';

const OLD_SIX = { prepare: venvWith('six==1.15.0'), shell: ACTIVATE };
const BUILD = '[build-system]\nrequires = ["setuptools"]\nbuild-backend = "setuptools.build_meta"\n';
const PYTHON = program('import sys\nresult = sys.version_info[:2]');
/** Only a run finds out that such a module is missing. */
const HIDDEN_SIX = program('result = __import__("six").__version__');
const PYTHON_310 = {
  prepare: 'micromamba create -qy --prefix ../conda --channel conda-forge python=3.10 pip',
  plain: '../conda/bin/python main.py',
};
/** It has wheels for Python 3.10, but no sources. */
const OLD_WHEEL = 'tensorflow-io-gcs-filesystem==0.24.0';

const pixi = (python: string): string =>
  `[workspace]\nname = "p"\nchannels = ["conda-forge"]\nplatforms = ["linux-64"]\n[dependencies]\npython = "${python}"\n`;
const PIPENV: Scenario = {
  files: { 'main.py': SIX, Pipfile: '[packages]\nsix = "==1.15.0"\n' },
  plain: 'pipenv install -q >&2 && pipenv run python main.py',
};
const WORKSPACE: Scenario = {
  files: {
    'main.py': program('import member\nresult = member.six.__version__'),
    'pyproject.toml': pyproject('root', '', '[tool.uv.workspace]\nmembers = ["member"]\n'),
    'member/pyproject.toml': pyproject('member', '"six==1.15.0"', BUILD),
    'member/src/member/__init__.py': 'import six\n',
  },
  prepare: 'uv sync -q --all-packages',
  plain: 'uv run main.py',
};
const staleLock = (tool: string): Scenario => ({
  files: { 'main.py': SIX, 'pyproject.toml': pyproject('p', '', '[tool.poetry]\npackage-mode = false\n') },
  prepare: `${tool} lock -q && sed -i 's/dependencies = \\[/&"six==1.15.0"/' pyproject.toml && ${venvWith('six==1.15.0')}`,
  plain: '../venv/bin/python main.py',
  pastes: / lock$/,
});
const NPM: Scenario = {
  files: {
    'package.json': '{"scripts": {"build": "cowsay a"}, "devDependencies": {"cowsay": "1.6.0"}}',
    '.gitignore': 'node_modules',
  },
  plain: 'npm install --silent && npm run --silent build',
  command: 'synkti run --local npm run --silent build',
};

export const PACKAGES = {
  'active-for-imports': [
    { files: { 'main.py': SIX }, ...OLD_SIX },
    {
      files: {
        'main.py': 'try:\n    import six\nexcept ImportError:\n    six = None\nprint(six and six.__version__)\n',
      },
      ...OLD_SIX,
    },
    { files: { 'main.py': HIDDEN_SIX }, ...OLD_SIX },
  ],
  'active-for-versions': [
    { files: { 'main.py': SIX, 'requirements.txt': 'six==1.16.0' }, ...OLD_SIX },
    { files: { 'main.py': SIX, 'requirements.txt': 'six' }, ...OLD_SIX },
  ],
  'active-after-error': [
    {
      files: {
        'main.py': program('import six\nresult = six.__version__ == "1.15.0" or six.gone'),
        'requirements.txt': 'six',
      },
      ...OLD_SIX,
    },
  ],
  'active-after-installation': [{ files: { 'main.py': SIX, 'requirements.txt': 'six==0.0.1\ncowsay' }, ...OLD_SIX }],
  'active-for-submodule': [
    {
      files: { 'main.py': program('import markupsafe._compat\nresult = 1'), 'requirements.txt': 'markupsafe' },
      prepare: venvWith('markupsafe==1.1.1'),
      shell: ACTIVATE,
    },
  ],
  'build-own-package': [
    {
      files: {
        'main.py': program('from waves._build import result'),
        'waves/__init__.py': '',
        'setup.py':
          'import setuptools\nopen("waves/_build.py", "w").write("result = 42")\nsetuptools.setup(name="waves", packages=["waves"])\n',
        'requirements.txt': 'six',
      },
      plain: 'cp -r . ../copy && cd ../copy && python3 -m venv v && v/bin/pip install -q . && v/bin/python main.py',
    },
  ],
  'active-for-program': [
    { prepare: venvWith('cowsay'), shell: ACTIVATE, plain: 'cowsay -t a', command: 'synkti run --local cowsay -t a' },
  ],
  'add-listed-beside': [
    {
      files: { 'src/main.py': SIX, 'src/requirements.txt': 'six==1.15.0', 'requirements.txt': 'idna' },
      plain: 'uv run -q --no-project --with-requirements src/requirements.txt src/main.py',
      command: 'synkti run --local src/main.py',
    },
  ],
  'add-imports': [
    { files: { 'main.py': SIX }, plain: 'uv run -q --no-project --with six main.py' },
    { files: { 'main.py': HIDDEN_SIX }, plain: 'uv run -q --no-project --with six main.py' },
    // With --active, the task would lose idna.
    { files: { 'main.py': SIX, 'requirements.txt': 'idna' }, ...OLD_SIX },
    {
      files: {
        'main.py': SIX,
        'pyproject.toml': pyproject('p', '"idna"', 'optional-dependencies = { old = ["six==1.15.0"] }\n'),
      },
      plain: 'uv run -q --extra old main.py',
    },
  ],
  'all-members': [WORKSPACE, { ...WORKSPACE, command: 'synkti run --local uv run main.py' }],
  'export-packages': [
    {
      files: { 'main.py': PYTHON, 'pixi.toml': pixi('3.12.*') },
      prepare: "pixi lock -q && sed -i 's/3.12.\\*/>=3.12/' pixi.toml",
      plain: 'pixi run -q python main.py',
    },
    { files: { 'main.py': PYTHON, 'pixi.toml': pixi('3.12.*') }, plain: 'pixi run -q python main.py && rm pixi.lock' },
    { ...PIPENV, pastes: /pipenv/ },
    { ...PIPENV, plain: `${PIPENV.plain} && rm Pipfile.lock`, pastes: /pipenv/ },
    {
      files: { 'sub/main.py': SIX, 'pyproject.toml': pyproject('p', '"six==1.15.0"') },
      prepare: "pdm lock -q && sed -i 's/==1.15.0//' pyproject.toml && pdm lock -q --update-reuse",
      shell: 'cd sub',
      plain: 'pdm sync -q && pdm run python main.py',
      command: 'synkti run --local --project .. main.py',
    },
  ],
  'update-lock': [staleLock('uv'), staleLock('poetry')],
  'expected-python': [
    {
      files: { 'main.py': PYTHON, '.python-version': '3.10\n' },
      // The local cluster needs no advice if pyenv provides that version.
      shell: 'export PYENV_VERSION=system',
      ...PYTHON_310,
    },
  ],
  'python-with-wheels': [
    { files: { 'main.py': PYTHON, 'requirements.txt': OLD_WHEEL }, ...PYTHON_310 },
    // The last builds of this release are for Python 3.10.
    {
      files: { 'main.py': PYTHON },
      command: 'synkti run --local --with conda:markupsafe=2.0.1 main.py',
      ...PYTHON_310,
    },
  ],
  'add-language': [
    {
      files: {
        'Cargo.toml': '[package]\nname = "p"\nversion = "0.1.0"\nedition = "2021"\n',
        'src/main.rs': 'fn main() { println!("{}", 6 * 7); }\n',
        '.gitignore': '/target\n',
      },
      plain: 'cargo run -q',
      command: 'synkti run --local --dry-run cargo run -q',
    },
    { file: 'test/integ/journeys/projects.ts', title: 'the script runs with R and its package' },
  ],
  'add-program': [
    {
      plain: 'uv run -q --no-project --with papermill papermill --version | cut -d " " -f 1',
      command: `synkti run --local bash -o pipefail -c 'papermill --version | cut -d " " -f 1'`,
    },
  ],
  'add-node': [
    {
      ...NPM,
      // The cluster keeps the PATH of the command that starts it.
      prepare: `mkdir ../bin && ln -s /usr/bin/* ../bin && ln -sf "$(command -v node)" "$(python3 -c 'import sys; print(sys.executable)')" ../bin
        rm -f ../bin/np[mx] && PATH=$PWD/../bin "$(command -v synkti)" run --local true`,
      command: "synkti run --local --setup 'npm install' npm run --silent build",
      hasOwnCluster: true,
    },
  ],
  'node-setup': [NPM, { ...NPM, plain: `${NPM.plain} && rm -r node_modules` }],
  'own-program': [
    {
      files: { tool: `#!/usr/bin/env python3\n${program('result = 1')}` },
      prepare: 'chmod +x tool',
      plain: './tool',
      command: 'synkti run --local tool',
    },
  ],
  'own-package': [
    {
      files: {
        'pyproject.toml': pyproject('tool', '', `scripts = { tool = "tool:main" }\n${BUILD}`),
        'src/tool/__init__.py': 'def main():\n    print(42)\n',
        'sub/settings': '',
      },
      shell: 'cd sub',
      plain: 'uv run -q --isolated tool',
      command: 'synkti run --local tool',
    },
  ],
} satisfies Record<string, Trials>;
