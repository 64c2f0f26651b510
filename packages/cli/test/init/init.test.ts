import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { type AppKind, appOf } from '../../src/init/apps.ts';
import { deployCommandIn } from '../../src/init/deploy-command.ts';
import { ownPackage } from '../../src/init/own-package.ts';
import { initialize } from '../../src/init/run.ts';
import { main, programFor } from '../../src/main.ts';

const INSTALLED = { dependencies: { synkti: 'file:../synkti.tgz' } };

let parent: string;
let folder: string;

beforeEach(() => {
  parent = mkdtempSync(join(tmpdir(), 'synkti-init-'));
  folder = join(parent, 'lab');
  write('package.json', JSON.stringify(INSTALLED));
  for (const name of ['AWS_REGION', 'AWS_DEFAULT_REGION', 'AWS_PROFILE', 'AWS_ENDPOINT_URL']) vi.stubEnv(name, '');
  for (const name of ['AWS_CONFIG_FILE', 'AWS_SHARED_CREDENTIALS_FILE']) vi.stubEnv(name, join(parent, name));
});

afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(parent, { recursive: true });
});

function write(path: string, text: string): void {
  mkdirSync(dirname(join(folder, path)), { recursive: true });
  writeFileSync(join(folder, path), text);
}

const read = (path: string): string => readFileSync(join(folder, path), 'utf8');
const manifest = () => JSON.parse(read('package.json'));
const names = (): string[] => readdirSync(folder, { recursive: true, encoding: 'utf8' }).sort();

async function init(kind: AppKind = 'tasks', own = ownPackage(), json = false): Promise<string> {
  let text = '';
  const spy = vi.spyOn(process.stdout, 'write').mockImplementation((part) => {
    text += part;
    return true;
  });
  await initialize(kind, folder, json, own).finally(() => spy.mockRestore());
  return text;
}

it.each([
  ['tasks', ['job', 'job/train.py', 'tasks.jsonl']],
  ['gpu-tasks', ['job', 'job/train.py', 'tasks.jsonl']],
  ['service', ['server', 'server/server.mjs']],
] as const)('writes the app %s, and changes nothing the second time', async (kind, own) => {
  const text = await init(kind);
  expect(names()).toEqual(['.gitignore', 'app.ts', 'cdk.json', 'deploy.mjs', 'package.json', ...own].sort());
  const source = readFileSync(join(ownPackage().root, `examples/init/${kind}.ts`), 'utf8');
  expect(read('app.ts')).toBe(source.replace(/'(training|shop)'/, "'lab'"));
  expect(Object.keys(manifest().scripts)).toEqual(['rehearse', 'deploy', 'destroy']);
  expect(Object.keys(manifest().devDependencies)).toEqual(['aws-cdk', 'aws-cdk-lib', 'constructs', 'tsx']);
  expect(text.includes('--gpus 1')).toBe(kind === 'gpu-tasks');
  expect(text.split('\n').filter((line) => line.length > 80)).toEqual([]);

  const before = [read('package.json'), read('.gitignore')];
  expect(await init(kind)).toContain('Nothing was changed.');
  expect([read('package.json'), read('.gitignore')]).toEqual(before);
});

it.each(['app.ts', 'cdk.json', 'deploy.mjs', 'job/train.py', 'job'])(
  'writes nothing beside another %s',
  async (path) => {
    write(path, 'mine');
    const before = names();
    await expect(init()).rejects.toThrow(new RegExp(`^Nothing was written.*\\s${path}\\.`, 's'));
    expect([names(), read(path), manifest()]).toEqual([before, 'mine', INSTALLED]);
  },
);

it.each([
  ['synkti', 'npx synkti'],
  ['', 'synkti'],
])('names all files in the way, and suggests npx only after npx (script %j)', async (script, program) => {
  await init();
  vi.stubEnv('npm_lifecycle_script', script);
  const message = new RegExp(`app.ts\\sand\\stasks.jsonl.\nUse a subfolder.*\n.*\n  ${program} init tasks --gpu$`);
  await expect(init('gpu-tasks')).rejects.toThrow(message);
});

it.each([
  ['aws-cdk-lib', '2.100.0'],
  ['aws-cdk-lib', '~2.99.9'],
  ['constructs', '^3.3.0'],
  ['constructs', '10.5.0'],
])('writes nothing beside %s %s, which is too old', async (name, range) => {
  write('package.json', JSON.stringify({ ...INSTALLED, devDependencies: { [name]: range } }));
  await expect(init()).rejects.toThrow(`  ${name}: ${range}, but Synkti needs ${ownPackage().peers[name]}\n`);
  expect(names()).toEqual(['package.json']);
});

it.each(['^2.100.0', '~2.1000.0', '>=2.0.0', 'latest', 'file:../cdk'])('accepts aws-cdk-lib %s', async (range) => {
  write('package.json', JSON.stringify({ ...INSTALLED, devDependencies: { 'aws-cdk-lib': range } }));
  expect(await init()).toContain('Wrote an app');
});

it.each([{}, { deploy: 'mine' }])(
  'aligns its comments beside the scripts %j, and explains the name',
  async (scripts) => {
    write('package.json', JSON.stringify({ ...INSTALLED, scripts }));
    const text = await init('service');
    const columns = text.match(/^.*#/gm)?.map(({ length }) => length) ?? [];
    expect(columns).toEqual(Array(4).fill(columns[0]));
    expect(text.replaceAll('\n', ' ')).toContain('replaces any app of the same name');
  },
);

it.each([
  [{}, 'npm run deploy'],
  [{ deploy: 'make release' }, 'npm run synkti:deploy'],
])('lets a rehearsal name its script for the deployment, beside the scripts %j', async (scripts, command) => {
  write('package.json', JSON.stringify({ ...INSTALLED, scripts }));
  expect([deployCommandIn(parent), deployCommandIn(folder)]).toEqual([undefined, undefined]);
  await init();
  expect(deployCommandIn(folder)).toBe(command);
});

it('does not take --region for a typo of --version', async () => {
  const spy = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  await main(['completion', 'bash', '--region', 'eu-west-1']);
  const result = [process.exitCode, spy.mock.calls.map(([text]) => text).join('')];
  spy.mockRestore();
  process.exitCode = undefined;
  expect(result).toEqual([2, "synkti: unknown option '--region'\nFor help, run:\n  synkti help completion\n"]);
});

it('does not write through a link to a missing file', async () => {
  symlinkSync(join(parent, 'elsewhere'), join(folder, 'app.ts'));
  await expect(init()).rejects.toThrow(/^Nothing was written/);
  expect(readdirSync(parent)).toEqual(['lab']);
});

it('keeps the fields, versions, and format of a package.json', async () => {
  const own = { type: 'commonjs', scripts: { test: 'jest' }, dependencies: { synkti: 'x', 'aws-cdk-lib': '2.280.0' } };
  write('package.json', JSON.stringify(own, null, '\t').replaceAll('\n', '\r\n'));
  await init();
  expect(manifest()).toMatchObject(own);
  expect(Object.keys(manifest().devDependencies)).toEqual(['aws-cdk', 'constructs', 'tsx']);
  expect(read('package.json')).toMatch(/^\{\r\n\t"type": "commonjs",\r\n/);
});

it.each(['deploy', 'predeploy', 'postdestroy'])('gives its scripts other names beside a script %s', async (name) => {
  write('package.json', JSON.stringify({ ...INSTALLED, scripts: { [name]: 'mine' } }));
  const text = await init();
  expect(Object.keys(manifest().scripts)).toEqual([name, 'synkti:rehearse', 'synkti:deploy', 'synkti:destroy']);
  expect(manifest().scripts[name]).toBe('mine');
  expect(text).toContain('npm run synkti:deploy ');
  expect(text.split('\n').filter((line) => line.length > 80)).toEqual([]);
  expect(await init()).toContain('Nothing was changed.');
});

it.each([
  ['{"name": "a",}', /package\.json/],
  ['[]', /must contain an object/],
  ['{"scripts": "a"}', /"scripts" in package\.json must be an object/],
  ['{"scripts": {"deploy": "a", "synkti:destroy": "b"}}', /has the scripts "deploy" and "synkti:destroy"/],
])('writes nothing beside the package.json %s', async (text, message) => {
  write('package.json', text);
  await expect(init()).rejects.toThrow(message);
  expect([names(), read('package.json')]).toEqual([['package.json'], text]);
});

it('lists the written files and the scripts as JSON', async () => {
  const files = ['app.ts', 'cdk.json', 'deploy.mjs', 'server/server.mjs', 'package.json', '.gitignore'];
  const result = JSON.parse(await init('service', ownPackage(), true));
  expect(result).toEqual({ format: 1, cluster: 'lab', files, scripts: manifest().scripts });
});

it('installs with the package manager of the project', async () => {
  write('pnpm-lock.yaml', '');
  await init();
  expect(manifest().scripts.deploy).toBe('pnpm install && node deploy.mjs');
});

it('creates a package.json that takes Synkti from a file, and never from a registry', async () => {
  rmSync(join(folder, 'package.json'));
  const { packedName } = ownPackage();
  write(packedName, '');
  await init();
  expect(manifest()).toMatchObject({ private: true, devDependencies: { synkti: `file:${packedName}` } });
});

it('writes nothing if it cannot give the project a complete package', async () => {
  rmSync(join(folder, 'package.json'));
  symlinkSync(join(ownPackage().root, 'examples'), join(parent, 'examples'));
  await expect(init('tasks', { ...ownPackage(), root: parent })).rejects.toThrow(/npm install PATH\/synkti-\*\.tgz/);
  expect(names()).toEqual([]);
});

it.each([
  ['.env', '.env\nnode_modules/\ncdk.out/\n'],
  ['/node_modules\r\n', '/node_modules\r\ncdk.out/\r\n'],
  ['**/node_modules/\ncdk.out', '**/node_modules/\ncdk.out'],
])('only adds to the .gitignore %j', async (before, after) => {
  write('.gitignore', before);
  await init();
  expect(read('.gitignore')).toBe(after);
});

it("names the Region of the user's profile, or says how to set one", async () => {
  vi.stubEnv('AWS_ENDPOINT_URL', 'http://127.0.0.1:4566');
  expect(await init()).toContain('aws configure');
  writeFileSync(join(parent, 'AWS_CONFIG_FILE'), '[default]\nregion = eu-north-1\n');
  expect(await init()).toContain('will run in eu-north-1');
  writeFileSync(join(parent, 'AWS_SHARED_CREDENTIALS_FILE'), '[default]\nregion = us-east-1\n');
  const text = (await init()).replaceAll('\n', ' ');
  expect(text).toMatch(/Synkti uses eu-north-1 .* the CDK and the AWS CLI use us-east-1/);
  expect(text).not.toContain('will run in');
});

it.each([
  ['My Project_2', 'my-project-2'],
  ['_Übung.', 'ubung'],
  ['2026-Übung', 'ubung-967f'],
  ['2027-Übung', 'ubung-ea25'],
  ["a'; b", 'a-b'],
  ['a-very-long-name-of-the-folder', 'a-very-long-name-of-8464'],
  ['実験', 'training-8d20'],
])('derives from the folder %s the cluster %s', (name, cluster) => {
  expect(appOf('tasks', join(parent, name), ownPackage().root).cluster).toBe(cluster);
});

it.each([
  [[], /The kind of app is missing.*synkti init tasks/s],
  [['app'], /Unknown kind "app"/],
  [['service', '--gpu'], /--gpu applies only to tasks/],
])('refuses the arguments %j', async (words, message) => {
  const program = await programFor('init');
  await expect(program.parseAsync(['init', ...words], { from: 'user' })).rejects.toThrow(message);
});
