/**
 * Runs setups with the real uv, against indexes that this test serves. Each has `acme`, which prints where it came from. The
 * public one has higher versions. Only uv itself comes from the machine's package index.
 */
import { execFile } from 'node:child_process';
import { cpSync, mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { machine, tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { zip } from '@synkti/aws/zip';
import { PYTHON } from '@synkti/testing/programs';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import type { PackageRequest } from '../../src/run/packages.ts';
import { Project } from '../../src/run/project.ts';
import { environmentWith, type Files, folderWith, planned } from './planned.ts';

const VERSIONS: Readonly<Record<string, readonly (number | string)[]>> = {
  public: [1, 2, 3],
  private: [1, 2],
  closed: [1],
  builds: ['1+cu130'],
};

function wheel(index: string, version: string, name = 'acme'): Buffer {
  const files = {
    [`${name}.py`]: `print("${index} ${version}")`,
    [`${name}-${version}.dist-info/METADATA`]: `Metadata-Version: 2.1\nName: ${name}\nVersion: ${version}\n`,
    [`${name}-${version}.dist-info/WHEEL`]: 'Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n',
    [`${name}-${version}.dist-info/RECORD`]: '',
  };
  return zip(Object.entries(files).map(([path, text]) => ({ path, bytes: Buffer.from(text) })));
}

const server = createServer(({ url = '', headers }, response) => {
  const [, index = '', name, file = ''] = url.split('/');
  if (index === 'closed' && headers.authorization !== `Basic ${btoa('me:secret')}`)
    return void response.writeHead(401).end();
  if (/^\d+$/.test(index)) return void response.writeHead(Number(index)).end();
  // Like a bucket, this index answers 403 for each name that it lacks.
  if (index === 's3' && name !== 'own') return void response.writeHead(403).end();
  if (index !== 's3' && name !== 'acme' && name !== 'other') return void response.writeHead(404).end();
  if (file !== '') return void response.end(wheel(index, decodeURIComponent(file.split('-')[1] ?? ''), name));
  const links = (VERSIONS[index] ?? [1]).map((one) => `<a href="${name}-${one}-py3-none-any.whl">${name}</a>`);
  response.writeHead(200, { 'content-type': 'text/html' }).end(links.join('\n'));
});
const LOGIN = { UV_INDEX_OWN_USERNAME: 'me', UV_INDEX_OWN_PASSWORD: 'secret' };
let [tools, origin] = ['', ''];

async function shell(line: string, cwd: string, variables: NodeJS.ProcessEnv = {}): Promise<string> {
  const env = {
    PATH: `${tools}/bin:${process.env.PATH}`,
    HOME: cwd,
    UV_INDEX_URL: `${origin}/public`,
    ...LOGIN,
    ...variables,
  };
  return (await promisify(execFile)('sh', ['-ec', line], { cwd, env })).stdout.trim();
}

const withOrigin = (files: Files): Files =>
  Object.fromEntries(
    Object.entries(files).map(([path, body]) => [
      path,
      Buffer.isBuffer(body) ? body : body.replaceAll('@/', `${origin}/`),
    ]),
  );

/** Runs the setup with only the files that a node gives it, and returns what `acme` prints. */
async function installed(
  root: string,
  wanted: Partial<PackageRequest> = {},
  directory = '.',
  variables = {},
): Promise<string> {
  const project = new Project(root, undefined, join(root, directory));
  const { fields, files } = await planned(project, { script: undefined, ...wanted });
  const node = folderWith(
    Object.fromEntries(Object.entries(files).map(([path, text]) => [`work/.synkti-run/${path}`, text])),
  );
  const seen = (fields.setupFiles ?? ['.']).filter((path) => !path.startsWith('.synkti-run'));
  for (const path of seen)
    cpSync(join(root, path), join(node, 'work', path), { recursive: true, preserveTimestamps: true });
  const state = (): unknown =>
    seen
      .filter((path) => path.endsWith('.toml'))
      .map((path) => [readFileSync(join(node, 'work', path), 'utf8'), statSync(join(node, 'work', path)).mtimeMs]);
  const before = state();
  // The environment borrows the pip of the tools, which finds uv among their wheels.
  const said = await shell(
    `uv venv -q --no-config -p ${tools}/bin/python ../python; ln -s ${tools}/lib/*/site-packages/pip ../python/lib/*/site-packages
    . ../python/bin/activate; ${fields.setup} >&2 || { cat ../python/failure.json; exit 1; }; python -c 'import acme'`,
    join(node, 'work'),
    { PIP_NO_INDEX: '1', PIP_FIND_LINKS: `${tools}/wheels`, SYNKTI_INSTANCE_TYPE: 'local.test', ...variables },
  );
  expect(state()).toEqual(before);
  return said;
}

const project = (dependencies: string, uv = '', name = 'p'): string =>
  `[project]\nname = "${name}"\nversion = "1"\nrequires-python = ">=3.9"\ndependencies = [${dependencies}]\n[tool.uv]\n${uv}\n`;
const script = (uv: string): string =>
  `# /// script\n${`dependencies = ["acme"]\n[tool.uv]\n${uv}`.replace(/^/gm, '# ')}\n# ///\n`;
const INDEX = 'index = [{ url = "@/private" }]';
const SOURCE = 'sources.acme.index = "own"\nindex = [{ name = "own", url = "@/private", explicit = true }]';
const WORKSPACE = '[tool.uv]\nworkspace.members = ["app", "lib"]';
const WHEEL = { 'wheels/acme-9-py3-none-any.whl': wheel('folder', '9') };
const FROM_PATH = 'sources.acme.path = "wheels/acme-9-py3-none-any.whl"';

describe('the real uv', { tags: ['python'], skip: PYTHON === null }, () => {
  beforeAll(async () => {
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    tools = mkdtempSync(join(tmpdir(), 'synkti-uv-'));
    const pinned = /"(uv==.*?)"/.exec(readFileSync('packages/node-scripts/run/install.py', 'utf8'))?.[1];
    const line = `python3 -m venv . && bin/pip download -q -d wheels ${pinned} packaging && bin/pip install -q wheels/*`;
    await promisify(execFile)('sh', ['-c', line], { cwd: tools });
  }, 600_000);
  afterAll(() => {
    server.close();
    rmSync(tools, { recursive: true });
  });

  it.each([
    [INDEX, 'private 2'],
    [SOURCE.replace('private', 'closed'), 'closed 1'],
    ['find-links = ["wheels"]', 'folder 9'],
    ['constraint-dependencies = ["acme<3"]\nrequired-version = "<0.1"', 'public 2'],
    [`constraint-dependencies = ["acme<1"]\n${INDEX}`, 'private 2'],
    [
      'index = [{ url = "https://download.pytorch.org/whl/cpu" }]\npip.target = "elsewhere"\noffline = true',
      'public 3',
    ],
  ])('installs requirements.txt with %s', async (uv, expected) => {
    const files = { ...WHEEL, 'requirements.txt': 'acme', 'pyproject.toml': project('', uv) };
    expect(await installed(folderWith(withOrigin(files)))).toBe(expected);
  });

  it('repeats the versions of another node, unless the index has lost them', async () => {
    const root = folderWith({});
    async function ask(action: string, version: string, login = 'me:secret@'): Promise<string[]> {
      const pins = JSON.stringify({ steps: { pip: { acme: version } } });
      const SYNKTI_PINS = folderWith({ 'request.json': JSON.stringify({ action, pins }) });
      writeFileSync(
        join(root, 'requirements.txt'),
        `--extra-index-url ${origin.replace('//', `//${login}`)}/closed\nacme`,
      );
      const said = await installed(root, {}, '.', { SYNKTI_PINS });
      return [said, JSON.parse(readFileSync(join(SYNKTI_PINS, 'reply.json'), 'utf8')).steps];
    }
    expect(await ask('repeat', '2')).toEqual(['public 2', { pip: { acme: '2' } }]);
    expect(await ask('repeat', '0.5')).toEqual(['public 3', { pip: { acme: '3' } }]);
    // The index that refuses the node may well have this version.
    await expect(ask('repeat', '0.5', '')).rejects.toThrow('The installation failed');
    await expect(ask('check', '2')).rejects.toThrow('acme would change');
  });

  /** Installs the list on a node that has these pins. */
  function repeated(list: string, pip: Record<string, string>): Promise<string> {
    const request = { action: 'repeat', pins: JSON.stringify({ machine: machine(), steps: { pip } }) };
    const SYNKTI_PINS = folderWith({ 'request.json': JSON.stringify(request) });
    return installed(folderWith(withOrigin({ 'requirements.txt': list })), {}, '.', {
      SYNKTI_PINS,
      UV_HTTP_RETRIES: '0',
    });
  }

  it('keeps the release if no index lists its build', async () => {
    expect(await repeated('acme', { acme: '2+cu128' })).toBe('public 2');
    expect(await repeated('--extra-index-url @/builds\nacme', { acme: '1+cu128' })).toBe('builds 1+cu130');
  });

  it('tells an index on S3 from one that refuses the node', async () => {
    const pins = { other: '1', acme: '0.5', own: '1' };
    expect(await repeated('--extra-index-url @/s3\nother\nacme\nown==1', pins)).toBe('public 3');
    const refused = repeated('--extra-index-url @/403\nother\nacme', { other: '1', acme: '0.5' });
    await expect(refused).rejects.toThrow('The node was denied access');
  });

  it.each([
    ['--extra-index-url @/503\nacme', true],
    ['--extra-index-url @/429\nacme', true],
    ['acme\nother @ git+@/502/other.git', true],
    ['acme\nmissing', false],
  ])('tells the node whether %j has failed to download', async (list, isDownload) => {
    const { stdout, stderr } = await repeated(list, { acme: '2' }).catch((error) => error);
    expect(stderr).toContain('The installation failed');
    expect(JSON.parse(stdout)).toEqual({ problem: isDownload ? 'index' : 'packages' });
  });

  it.each([INDEX, SOURCE])('takes an active environment and --with from %s', async (uv) => {
    const root = folderWith(withOrigin({ 'app/pyproject.toml': project('', uv) }));
    const interpreter = environmentWith({ 'acme-1.dist-info/RECORD': '' });
    expect(await installed(root, { active: true, interpreter }, 'app')).toBe('private 1');
    expect(await installed(root, { with: ['acme'] }, 'app')).toBe('private 2');
    // A suffix makes the node resolve the environment, as it does for one from macOS.
    const other = environmentWith({ 'acme-1+own.dist-info/RECORD': '' });
    expect(await installed(root, { active: true, interpreter: other }, 'app')).toBe('private 1');
  });

  it.each([
    [INDEX, 'private 2'],
    [SOURCE, 'private 2'],
    [FROM_PATH, 'folder 9'],
  ])('installs inline metadata with %s', async (uv, expected) => {
    const root = folderWith(withOrigin({ ...WHEEL, 'a.py': script(uv) }));
    expect(await installed(root, { script: 'a.py' })).toBe(expected);
  });

  it.each([
    [INDEX, 'private 2'],
    ['sources.acme.workspace = true', 'member'],
  ])('gives a member without a lock the settings of its workspace: %s', async (uv, expected) => {
    const member = {
      'lib/pyproject.toml': `${project('', '', 'acme')}[build-system]\nrequires = ["uv_build"]\nbuild-backend = "uv_build"`,
      'lib/src/acme/__init__.py': 'print("member")',
    };
    const files = { 'pyproject.toml': `${WORKSPACE}\n${uv}`, 'app/pyproject.toml': project('"acme"') };
    const root = folderWith(withOrigin({ ...files, ...(expected === 'member' && member) }));
    expect(await installed(root, {}, 'app')).toBe(expected);
  });

  it.each([
    ['pyproject.toml', SOURCE, 'private 2'],
    ['uv.toml', 'find-links = ["wheels"]', 'folder 9'],
  ])('installs a lock although %s requires another uv', async (file, uv, expected) => {
    const root = folderWith(withOrigin({ ...WHEEL, 'pyproject.toml': project('"acme"') }));
    writeFileSync(join(root, file), `${uv.replace('@/', `${origin}/`)}\n`, { flag: 'a' });
    await shell('uv lock -q --no-cache', root);
    writeFileSync(join(root, file), 'required-version = ">=0.12,<0.13"\n', { flag: 'a' });
    expect(await installed(root)).toBe(expected);
  });

  it.each([
    ['uv', '"acme>=10"', FROM_PATH],
    ['uv', '"acme>=1"', ''],
    ['no uv', '"acme>=10"', FROM_PATH],
    ['no uv', '"acme >= 1, <9"', ''],
  ])('with %s, notes a lock of %s only after an edit', async (kind, requirement, uv) => {
    const root = folderWith({ ...WHEEL, 'pyproject.toml': project(requirement, uv) });
    await shell('uv lock -q --no-cache', root);
    vi.stubEnv('PATH', kind === 'uv' ? `${tools}/bin:${process.env.PATH}` : '');
    vi.stubEnv('UV_INDEX_URL', `${origin}/public`);
    onTestFinished(() => void vi.unstubAllEnvs());
    const notes = async () => (await planned(new Project(root), { script: undefined })).notes;
    expect(await notes()).not.toContain('uv lock');
    // Only uv notices a removed requirement.
    const edited = kind === 'uv' ? project('', uv) : project('"b"', uv);
    writeFileSync(join(root, 'pyproject.toml'), edited);
    expect(await notes()).toContain('uv.lock is out of date');
  });

  it('logs in to the index of a workspace that is not sent', async () => {
    const files = {
      'pyproject.toml': `${WORKSPACE}\n${SOURCE.replace('private', 'closed')}`,
      'app/pyproject.toml': project('"acme"'),
    };
    const root = folderWith(withOrigin(files));
    await shell('uv lock -q --no-cache', root);
    expect(await installed(join(root, 'app'))).toBe('closed 1');
  });

  it('adds pip to the bare environment of a node, and leaves the bytecode to that node', async () => {
    const root = folderWith({ 'requirements.txt': 'acme' });
    const { fields, files } = await planned(new Project(root), { script: undefined });
    const own = Object.entries(files).map(([path, text]) => [`work/.synkti-run/${path}`, text]);
    const node = folderWith({ ...Object.fromEntries(own), 'work/requirements.txt': 'acme', 'request.json': '{}' });
    const said = await shell(
      `${tools}/bin/python -m venv --without-pip ../python; . ../python/bin/activate; ${fields.setup} >&2
      find ../python -name '*.pyc'; python -c 'import acme'; ../python/bin/pip freeze`,
      join(node, 'work'),
      { PIP_NO_INDEX: '1', PIP_FIND_LINKS: `${tools}/wheels`, SYNKTI_PINS: node },
    );
    // Python itself compiles what it imports at its start.
    expect(said.split('\n').filter((line) => !line.includes('_distutils_hack'))).toEqual(['public 3', 'acme==3']);
  });

  it("does not run the project's build backend to check a lock", async () => {
    const root = folderWith({ 'pyproject.toml': project(''), ran: '' });
    await shell('uv lock -q --no-cache', root);
    const backend = '[build-system]\nrequires = []\nbuild-backend = "own"\nbackend-path = ["."]';
    writeFileSync(
      join(root, 'pyproject.toml'),
      `[project]\nname = "p"\ndynamic = ["version", "dependencies"]\n${backend}`,
    );
    writeFileSync(join(root, 'own.py'), `open("${root}/ran", "w").write("yes")`);
    vi.stubEnv('PATH', `${tools}/bin:${process.env.PATH}`);
    onTestFinished(() => void vi.unstubAllEnvs());
    await planned(new Project(root), { script: undefined });
    expect(readFileSync(join(root, 'ran'), 'utf8')).toBe('');
    await shell('uv lock --check --offline --no-cache --no-build || true', root);
    expect(readFileSync(join(root, 'ran'), 'utf8')).toBe('yes');
  });
});
