import { expect, it } from 'vitest';
import { adviseOnImports } from '../../src/run/dependencies/comparison.ts';
import { Project } from '../../src/run/project.ts';
import { environmentWith, folderWith, planned, projectWith, WANTED } from './planned.ts';

const PYPROJECT = '[project]\nname = "p"\nversion = "1"\n';
const LISTS = `${PYPROJECT}optional-dependencies = { all = ["p[fit]", "rich"], fit = ["scikit-learn"] }\n[dependency-groups]\nplots = ["seaborn"]`;
const entry = (name: string, source: string, more = ''): string =>
  `[[package]]\nname = "${name}"\nversion = "1.5"\nsource = { ${source} }\n${more}\n`;
const INDEX = 'registry = "https://user:secret@example.com"';
const lockAt = (path: string): string =>
  entry('p', `virtual = "${path}"`, 'dependencies = [{ name = "six" }]') +
  entry('six', INDEX) +
  entry('unrelated', INDEX);

it.each([
  ['-e git+https://example.com/x@v1#egg=x&subdirectory=a', 'x @ git+https://example.com/x@v1#subdirectory=a', '-r'],
  ['-e git+https://example.com/x#egg=x', 'x @ git+https://example.com/x', '-r'],
  ['-e git+https://example.com/p#egg=P', '', 'pyproject.toml'],
  ['-i https://example.com --pre', '-i https://example.com', '--prerelease=allow'],
  ['x==1 --config-settings a=b --hash=sha256:0', 'x==1 --hash=sha256:0', '--config-settings-package=x:a=b'],
  ['x>=1.* -f https://example.com', 'x>=1', '-r'],
])('translates %s for uv', async (line, written, argument) => {
  const { files, steps } = await planned({ 'requirements.txt': line, 'pyproject.toml': PYPROJECT });
  expect(files['requirements.txt']).toBe(`${written}\n`);
  expect(steps.pip).toContain(argument);
});

it.each([
  ['conda.yaml', 'dependencies: [bioconda/osx-64::a=1=h_0, defaults::appnope=1=h_0]', 'bioconda::a=1=h_0'],
  ['requirements.txt', 'bioconda::a=1=h_0\nsix=1=pypi_0', 'bioconda::a=1=h_0'],
  ['environment.yml', '@EXPLICIT\nhttps://conda.anaconda.org/bioconda/osx-64/a-b-1-h_0.conda#00', 'a-b=1=h_0'],
])('reads an export of conda in %s', async (file, text, spec) => {
  const { conda } = (await planned({ [file]: text })).steps;
  expect([conda.channels.sort(), conda.packages, conda.isExport]).toEqual([['bioconda', 'conda-forge'], [spec], true]);
});

it.each([
  'conda.yaml',
  'pylock.toml',
  'Pipfile',
  'pdm.lock',
  'pixi.toml',
  'requirements-dev.txt',
  'requirements/a.txt',
])('says that %s is not used', async (file) => {
  expect((await planned({ 'pyproject.toml': PYPROJECT, [file]: '' })).text).toBe(`from pyproject.toml (not ${file})`);
});

it.each([
  [{ 'requirements.txt': 'six @ file:///croot/six_1/work' }, {}, 'pip list --format=freeze'],
  [{ 'pyproject.toml': `a=${'['.repeat(5_000)}` }, {}, /^Cannot read.{1,400}$/s],
  [{ 'pyproject.toml': LISTS }, { extra: ['plots'] }, 'Use --group plots'],
  [{ 'requirements.txt': 'six' }, { group: ['dev'] }, 'no group "dev"'],
  [{}, { extra: ['a'] }, 'no extra "a"'],
  [{}, { active: true }, 'none is active'],
  [{}, { active: true, group: ['a'] }, '--active and --group'],
  [{}, { active: true, requirements: [], isFlags: false }, 'active and packages'],
  [{}, { hasSetup: true, extra: ['a'] }, '--setup and --extra'],
  [{}, { with: ['../lib'] }, 'needs ../lib'],
  [{}, { with: ['apt:gcc'] }, 'does not specify a package'],
  [{}, { with: ['git+https://secret@example.com/x'] }, /^(?!.*secret).*credentials/s],
])('refuses case %#', async (files, wanted, text) => {
  await expect(planned(files, wanted)).rejects.toThrow(text);
});

it.each([
  ['"six>=1"', false],
  ['"six==1.4"', true],
  ['"any>1"', true],
  ['"any", "own>=4.50"', false],
  ['"six>=1", "unrelated"', true],
])('uses a uv.lock beside %s, with at most a note', async (list, isStale) => {
  const lock = entry(
    'p',
    'virtual = "."',
    'metadata.requires-dist = [{ name = "six", specifier = ">=1" }, { name = "any" }, { name = "own", directory = "own" }]',
  );
  const { text, notes } = await planned({ 'pyproject.toml': `${PYPROJECT}dependencies = [${list}]`, 'uv.lock': lock });
  expect([text, notes.includes('uv lock')]).toEqual(['from uv.lock', isStale]);
});

it('sends only the part of the lock that a member needs, unless the workspace is sent', async () => {
  const root = folderWith({
    'pyproject.toml': '[tool.uv.workspace]\nmembers = ["apps/*"]\nexclude = ["apps/q"]',
    'uv.lock': `manifest.members = ["p"]\n${lockAt('apps/p')}`,
    '.python-version': '3.13.1',
    'apps/p/pyproject.toml': `${PYPROJECT}dependencies = ["six"]`,
    'apps/q/pyproject.toml': PYPROJECT,
  });
  const of = (sent: string, current = sent) =>
    planned(new Project(root + sent, undefined, root + current), { script: undefined });
  const alone = await of('/apps/p');
  expect(alone.files['workspace/uv.lock']).toMatch(/^(?!.*(unrelated|secret)).*name = "six"\nversion = "1.5"/s);
  expect(alone.expectedPython?.changes).toEqual({ with: ['conda:python=3.13'] });
  expect(await of('', '/apps/p')).toMatchObject({ text: 'from uv.lock', steps: { folder: 'apps/p' } });
  expect((await of('/apps/q')).text).toBe('from pyproject.toml (not ../../uv.lock)');
});

it('says that malformed inline metadata is not used', async () => {
  expect((await planned({ 'a.py': '# /// script\n# dependencies = []\n# /// \n' })).notes).toContain('is not used');
});

it('lets --with replace a version of conda, but not a tool', async () => {
  const wanted = { with: ['conda:a=2', 'x[a,b]>1,<3,y', 'synkti'], tools: ['conda:b', 'conda:c', 'z'] };
  const { steps } = await planned({ 'environment.yml': 'dependencies: [a=1, b=1]' }, wanted);
  expect(steps).toMatchObject({
    conda: { packages: ['b=1'], added: ['a=2', 'c'] },
    with: ['x[a,b]>1,<3', 'y'],
    tools: ['z'],
  });
});

it('takes by name only what the active environment has from an index', async () => {
  const from = (url: string, more = {}): string => JSON.stringify({ url, ...more });
  const interpreter = environmentWith({
    'torch-2.1+cpu.dist-info/RECORD': '',
    'appnope-1.dist-info/RECORD': '',
    'synkti-1.dist-info/RECORD': '',
    'mine-1.dist-info/direct_url.json': from('file:///elsewhere'),
    'old.egg-link': '/elsewhere\n.',
    'closed-1.dist-info/direct_url.json': from('https://secret@example.com/a.whl'),
    'signed-1.dist-info/direct_url.json': from('https://example.com/a.whl?key=secret'),
    'open-1.dist-info/direct_url.json': from('https://example.com/a', { vcs_info: { vcs: 'git', commit_id: 'abc' } }),
  });
  const { files, steps, notes, expectedPython } = await planned({}, { active: true, interpreter });
  expect(files['requirements.txt']).toBe('open @ git+https://example.com/a@abc\ntorch==2.1\n');
  expect([steps.withheld, expectedPython?.version]).toEqual([['appnope', 'closed', 'mine', 'old', 'signed'], '3.10']);
  expect(notes).toMatch(/^(?!.*secret).*appnope.*closed.*mine.*old.*signed.*torch 2.1\+cpu/);
});

it('takes a withheld package from the folder that --with names', async () => {
  const interpreter = environmentWith({ 'p-1.dist-info/direct_url.json': '{"url": "file:///elsewhere"}' });
  const { steps } = await planned(
    { 'copy/pyproject.toml': PYPROJECT },
    { active: true, interpreter, with: ['./copy'] },
  );
  expect(steps).toMatchObject({ withheld: [], with: ['./copy'] });
});

const INSTALLED = {
  'six-1.15.0.dist-info/RECORD': '',
  'pandas-2.0.dist-info/METADATA': 'Requires-Dist: six',
  'rare_tools-1.dist-info/RECORD': 'rare/__init__.py,,',
};

it.each([
  ['six==1.15', '', /^$/],
  ['six==1.16', '', /gets six 1.16 \(you have 1.15.0\)/],
  ['six', '', /may get a different version of six/],
  ['pandas==2', 'import six, os\ntry:\n  import rare', /^$/],
  ['pandas==2', 'from lib import b', /imports rare, .*active environment has/],
  ['pandas==2', 'def main():\n  import rare', /imports rare, /],
  ['pandas==2', 'def main():\n  if x:\n    import rare', /^$/],
])('compares %s and %j with the active environment', async (line, code, pattern) => {
  const files = { 'requirements.txt': line, 'a.py': code, 'lib/b.py': 'from . import c', 'lib/c.py': 'import rare.x' };
  const { notes, advice } = await planned(files, { interpreter: environmentWith(INSTALLED) });
  expect(notes).toMatch(pattern);
  expect(advice.map(({ changes }) => changes)).toEqual(notes === '' ? [] : [{ active: true }]);
});

it.each([
  ['python -m lib', {}],
  ['sh go.sh', { 'go.sh': 'python lib/__main__.py' }],
  ['make', { Makefile: 'all:\n\tpython -m lib' }],
  ['go', { 'pyproject.toml': `${PYPROJECT}scripts.go = "lib.__main__:main"` }],
  ['python -m lib', { 'setup.py': 'import setuptools; setuptools.setup()' }],
])('advises --active for %s, and does not add it', async (line, files) => {
  const wanted = { script: undefined, command: line.split(' '), interpreter: environmentWith(INSTALLED) };
  const { advice, text } = await planned({ ...files, 'lib/__main__.py': 'import rare' }, wanted);
  expect(advice).toMatchObject([{ text: expect.stringContaining('imports rare'), changes: { active: true } }]);
  expect(text).not.toContain('your environment');
});

const OF_OTHERS = {
  Dockerfile: 'ENV PATH=/app/.venv/bin',
  'azure-pipelines.yml': 'uv sync',
  'deploy.sh': '.venv/bin/x',
};

it.each([
  ['uv run a.py', OF_OTHERS, true, ''],
  ['sh go.sh', { ...OF_OTHERS, 'go.sh': 'uv run a.py', Makefile: 'uv sync' }, true, ''],
  [
    'uv run a.py',
    { 'a.py': 'from lib import b', 'lib/b.py': 'run(".venv/bin/x")' },
    false,
    'lib/b.py mentions .venv/bin',
  ],
  ['make', { Makefile: 'uv sync; uv run a.py' }, false, 'Makefile mentions uv sync'],
  ['uv run pytest', { 'test_b.py': '.venv/bin/x' }, false, 'test_b.py mentions'],
  ['python a.py', { Dockerfile: 'CMD uv run a.py' }, false, ''],
])("decides whether uv gets the task's environment for %s in case %#", async (line, files, isGiven, note) => {
  const { redirectsUv, notes } = await planned({ 'pyproject.toml': '', ...files }, { command: line.split(' ') });
  expect([redirectsUv, notes.slice(0, note.length || undefined)]).toEqual([isGiven, note]);
});

it.each([
  [{}, 'npm install'],
  [{ 'package-lock.json': '', 'requirements.txt': 'six' }, 'npm ci && pip install -r requirements.txt'],
  [{ 'package.json': '{}' }, undefined],
])('advises a setup for package.json with %j', async (files, setup) => {
  const all = { 'package.json': '{"devDependencies": {"semver": "7"}}', ...files };
  expect((await planned(all, { command: ['npm', 'test'] })).advice[0]?.changes?.setup).toBe(setup);
});

it('names the indexes of a workspace that is not sent', async () => {
  const root = folderWith({
    'pyproject.toml': '[[tool.uv.index]]\nurl = "https://example.com"',
    'p/requirements.txt': 'a',
  });
  const { advice } = await planned(new Project(`${root}/p`), { script: undefined });
  expect(advice).toMatchObject([{ changes: { project: root }, refusal: { without: 'private-index' } }]);
});

it.each([
  ['sklearn', 'seaborn, yaml', {}, { extra: ['fit'], group: ['plots'], with: ['pyyaml'] }],
  ['rare', 'six', {}, { active: true }],
  ['rare', 'os', { hasSetup: true }, { with: ['rare-tools==1'] }],
  ['cv2', 'PIL, a, synkti', { with: ['x'] }, { with: ['x', 'opencv-python', 'pillow'] }],
  ['pkg_resources', 'os', {}, { with: ['setuptools<81'] }],
  ['unheard', 'os', {}, null],
  ['tkinter', 'os', {}, null],
])('advises on %s before %s', async (module, next, options, expected) => {
  const project = projectWith({ 'pyproject.toml': LISTS, 'a.py': `import ${module}, ${next}` });
  const wanted = { ...WANTED, ...options, interpreter: environmentWith(INSTALLED) };
  const { comparison } = await planned(project, wanted);
  const { changes = null } = (comparison && adviseOnImports(comparison, [module])) ?? {};
  expect(changes).toEqual(expected);
  if (changes !== null) expect((await planned(project, { ...wanted, ...changes })).notes).toBe('');
});

it("names the settings of uv that change a list's versions", async () => {
  const uv = '[tool.uv]\noverride-dependencies = ["six==1.14.0"]\nconstraint-dependencies = ["idna<3"]';
  const pyproject = `${PYPROJECT}dependencies = ["six"]\n${uv}`;
  expect((await planned({ 'requirements.txt': 'six==1.17.0', 'pyproject.toml': pyproject })).text).toContain(
    '; pyproject.toml also applies override-dependencies (six==1.14.0), constraint-dependencies (idna<3)',
  );
  expect((await planned({ 'pyproject.toml': pyproject })).text).toBe('from pyproject.toml');
  expect((await planned({ 'requirements.txt': 'six', 'pyproject.toml': PYPROJECT })).text).not.toContain('applies');
});

it.each([
  [{}, true],
  [{ 'src/p/_version.py': '' }, false],
  [{ 'setup.py': 'import setuptools' }, false],
])('builds a package for its module with the version, unless it has %j', async (files, isBuilt) => {
  const pyproject =
    '[project]\nname = "p"\ndynamic = ["version"]\n[tool.setuptools_scm]\nversion_file = "src/p/_version.py"';
  const { steps } = await planned({ 'requirements.txt': 'six', 'pyproject.toml': pyproject, ...files });
  expect('build' in steps).toBe(isBuilt);
});

it.each([
  ['requirements.txt', 'numpy  # für uns\n', './données\n', 2],
  ['environment.yml', 'dependencies:\n  - numpy  # für uns\n', 'variables:\n  CITY: München\n', 4],
])('refuses a value of %s in Windows-1252, but not a comment', async (name, start, damaged, line) => {
  expect((await planned({ [name]: Buffer.from(start, 'latin1') })).text).toBe(`from ${name}`);
  await expect(planned({ [name]: Buffer.from(start + damaged, 'latin1') })).rejects.toThrow(
    `Cannot read ${name}: line ${line} is not valid UTF-8. The file may have another encoding, such as Windows-1252`,
  );
});
