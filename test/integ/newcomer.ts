/**
 * Tests the package like a new user. It installs the result of `npm pack` into a new folder with the CDK and cdk-nag,
 * and uses the first example of docs/construct.md. It compiles all examples of the package, its pages, and its doc
 * comments, also the fragments. It synthesizes the apps of the pages. Run it with `npx tsx test/integ/newcomer.ts`. It requires a package
 * registry, and is skipped without one.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { documents } from '../sources.js';
import { programOf } from './fragments.js';

const ROOT = join(import.meta.dirname, '../..');
const NO_REGISTRY = /ENOTFOUND|ECONNREFUSED|ECONNRESET|ETIMEDOUT|EAI_AGAIN|ENETUNREACH|ERR_SOCKET_TIMEOUT/;

const say = (line: string): boolean => process.stdout.write(`${line}\n`);

const NAGGED = `
import { Validations } from 'aws-cdk-lib';
import { AwsSolutionsChecks } from 'cdk-nag';

Validations.of(app).addPlugins(new AwsSolutionsChecks(app));
Validations.of(vpc).acknowledge({ id: 'AwsSolutions-VPC7', reason: 'This app does not test the VPC.' });
`;

function documentedApp(): string {
  const example = /```ts\n(import [\s\S]*?)```/.exec(readFileSync(join(ROOT, 'docs/construct.md'), 'utf8'))?.[1];
  if (example === undefined) throw new Error('docs/construct.md has no example.');
  return example + NAGGED;
}

/**
 * The TypeScript in the pages, as programs. It reads each page of the project from the installed package, so that it fails
 * if the package lacks one.
 */
function programsInPages(installed: string): ReadonlyMap<string, string> {
  const found = new Map<string, string>();
  const pages = documents().map(({ path }) => path);
  for (const page of pages.filter((path) => /^(README|docs\/)/.test(path))) {
    const blocks = readFileSync(join(installed, page), 'utf8').matchAll(/^( *)```ts\n([\s\S]*?)^\1```/gm);
    for (const [, indent = '', block = ''] of blocks) {
      const source = block.replaceAll(new RegExp(`^${indent}`, 'gm'), '');
      const name = `page-${found.size + 1}-${basename(page, '.md')}.ts`;
      if (source.startsWith('import ')) found.set(name, source);
      // The policy of docs/simulation.md is a module without types, which journeys/manual.ts runs.
      else if (!source.includes('export default')) found.set(name, programOf(source));
    }
  }
  if (found.size < 50) throw new Error(`The pages have only ${found.size} examples.`);
  return found;
}

/** The examples in doc comments, each in the fixture that jsii uses. */
function docstringExamples(): ReadonlyMap<string, string> {
  const fixture = readFileSync(join(ROOT, 'rosetta/default.ts-fixture'), 'utf8');
  const found = new Map<string, string>();
  const files = readdirSync(join(ROOT, 'lib'), { recursive: true, encoding: 'utf8' });
  for (const file of files.filter((name) => name.endsWith('.ts')).sort()) {
    const blocks = readFileSync(join(ROOT, 'lib', file), 'utf8').matchAll(/@example\n([\s\S]*?)(?:\n\s*\* @|\*\/)/g);
    for (const [, block = ''] of blocks) {
      const lines = block.split('\n').map((line) => line.replace(/^\s*\* ?/, ''));
      const declared = lines.filter((line) => line.startsWith('declare '));
      const body = lines.filter((line) => !line.startsWith('declare ')).join('\n');
      const source = fixture
        .replace('class Fixture', `${declared.join('\n')}\nclass Fixture`)
        .replace('/// here', body);
      found.set(`example-${found.size + 1}-${basename(file)}`, source);
    }
  }
  if (found.size < 5) throw new Error(`Only ${found.size} doc comments have an example.`);
  return found;
}

/** Runs a command, and shows its output on failure. */
function run(
  what: string,
  cwd: string,
  [command = '', ...args]: readonly string[],
  env: NodeJS.ProcessEnv = {},
): string {
  const { status, stdout, stderr, error } = spawnSync(command, args, {
    cwd,
    env: { ...process.env, NO_COLOR: '1', ...env },
    encoding: 'utf8',
    maxBuffer: 64 * 1_048_576,
    timeout: 300_000,
  });
  if (status === 0) return stdout;
  const why = error === undefined ? `exit code ${status}` : error.message;
  throw new Error(`${what} failed (${why}):\n${`${stdout}${stderr}`.split('\n').slice(-40).join('\n')}`);
}

function tryIt(folder: string): void {
  const pinned: Record<string, string> = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).devDependencies;
  const beside = ['aws-cdk-lib', 'constructs', 'cdk-nag', 'tsx', '@types/node'].map(
    (name) => `${name}@${pinned[name]}`,
  );
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'shop', private: true, type: 'module' }));
  writeFileSync(join(folder, 'app.ts'), documentedApp());

  const packed = run('npm pack', ROOT, ['npm', 'pack', '--silent', '--pack-destination', folder]).trim().split('\n');
  const install = ['npm', 'install', '--loglevel=error', '--no-audit', '--no-fund', '--prefer-offline'];
  run('npm install', folder, [...install, `./${packed.at(-1)}`, ...beside]);

  const compiler = join(ROOT, 'node_modules/typescript/bin/tsc');
  const options = [
    '--noEmit',
    '--strict',
    '--skipLibCheck',
    '--module',
    'nodenext',
    '--target',
    'es2022',
    '--types',
    'node',
  ];
  const installed = join(folder, 'node_modules/synkti');
  const programs = programsInPages(installed);
  const examples = new Map([...docstringExamples(), ...programs]);
  for (const [name, source] of examples) writeFileSync(join(folder, name), source);
  cpSync(join(installed, 'examples'), join(folder, 'examples'), { recursive: true });
  const files = readdirSync(join(folder, 'examples'), { recursive: true, encoding: 'utf8' });
  const copied = files.filter((name) => name.endsWith('.ts')).map((name) => `examples/${name}`);
  run('tsc', folder, [process.execPath, compiler, ...options, 'app.ts', ...examples.keys(), ...copied]);
  say(`${examples.size} examples in pages and doc comments compile, and so do ${copied.length} programs in examples/.`);

  // The app of docs/web-service.md uploads this folder.
  cpSync(join(installed, 'examples/init/server'), join(folder, 'server'), { recursive: true });
  const apps = [...programs].filter(([, source]) => source.includes('new App()'));
  for (const [name] of apps) {
    run(name, folder, ['npx', '--no-install', 'tsx', name], { CDK_OUTDIR: join(folder, `${name}.out`) });
  }
  say(`The ${apps.length} apps in the pages synthesize.`);

  const said = run('synth', folder, ['npx', '--no-install', 'tsx', 'app.ts'], {
    CDK_OUTDIR: join(folder, 'cdk.out'),
    CDK_CONTEXT_JSON: JSON.stringify({ '@aws-cdk/core:validateAgainstDefaultRules': true }),
  });
  const template = JSON.parse(readFileSync(join(folder, 'cdk.out/Shop.template.json'), 'utf8'));
  const own = Object.keys(template.Resources).filter((id) => id.startsWith('Web'));
  if (own.length === 0 || own.length > 60) throw new Error(`The cluster has ${own.length} resources.\n${said}`);
  say(`The app of a new user synthesizes and passes cdk-nag: the cluster has ${own.length} resources.`);
}

const folder = mkdtempSync(join(tmpdir(), 'synkti-newcomer-'));
try {
  tryIt(folder);
} catch (error) {
  const text = error instanceof Error ? error.message : String(error);
  if (text.startsWith('npm install failed') && NO_REGISTRY.test(text)) {
    say('Skipped: cannot reach the package registry.');
  } else {
    say(text);
    process.exitCode = 1;
  }
} finally {
  rmSync(folder, { recursive: true, force: true });
}
