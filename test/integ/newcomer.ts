import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { documents } from '../sources.ts';
import { programOf } from './fragments.ts';
import { journey, ROOT, say } from './journeys/shell.ts';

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

await journey(async (user) => {
  const { folder } = user;
  user.installWithCdk('cdk-nag', '@types/node');
  writeFileSync(join(folder, 'package.json'), JSON.stringify({ name: 'shop', private: true, type: 'module' }));
  writeFileSync(join(folder, 'app.ts'), documentedApp());

  const tsc = `node ${ROOT}/node_modules/typescript/bin/tsc`;
  const options = '--noEmit --strict --skipLibCheck --module nodenext --target es2022 --types node';
  const installed = join(folder, 'node_modules/synkti');
  const programs = programsInPages(installed);
  const examples = new Map([...docstringExamples(), ...programs]);
  for (const [name, source] of examples) writeFileSync(join(folder, name), source);
  cpSync(join(installed, 'examples'), join(folder, 'examples'), { recursive: true });
  const files = readdirSync(join(folder, 'examples'), { recursive: true, encoding: 'utf8' });
  const copied = files.filter((name) => name.endsWith('.ts')).map((name) => `examples/${name}`);
  user.shell([tsc, options, 'app.ts', ...examples.keys(), ...copied].join(' '));
  say(`${examples.size} examples in pages and doc comments compile, and so do ${copied.length} programs in examples/.`);

  // The app of docs/web-service.md uploads this folder.
  cpSync(join(installed, 'examples/init/server'), join(folder, 'server'), { recursive: true });
  const apps = [...programs].filter(([, source]) => source.includes('new App()'));
  // Without the context below, the CDK's slow validation could only warn.
  for (const [name] of apps) user.shell(`CDK_VALIDATION=false CDK_OUTDIR=${name}.out tsx ${name}`);
  say(`The ${apps.length} apps in the pages synthesize.`);

  const context = JSON.stringify({ '@aws-cdk/core:validateAgainstDefaultRules': true });
  const said = user.shell(`CDK_OUTDIR=cdk.out CDK_CONTEXT_JSON='${context}' tsx app.ts`);
  const template = JSON.parse(readFileSync(join(folder, 'cdk.out/Shop.template.json'), 'utf8'));
  const own = Object.keys(template.Resources).filter((id) => id.startsWith('Web'));
  // The bake time of a service adds 12 waits.
  if (own.length === 0 || own.length > 60 + 12) throw new Error(`The cluster has ${own.length} resources.\n${said}`);
  say(`The app of a new user synthesizes and passes cdk-nag: the cluster has ${own.length} resources.`);
});
