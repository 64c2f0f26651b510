/** Checks the documents: their links, their `synkti` commands, and the output that they show for the simulator. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { programFor } from '@synkti/cli';
import { missingToolAdvice } from '@synkti/core/tasks/missing-tool';
import { splitCommand } from '@synkti/core/text/split-command';
import { LONG } from '@synkti/testing/campaign';
import { commandsIn } from '@synkti/testing/commands';
import type { Command } from 'commander';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { documents, sources } from './sources.ts';

const ROOT = join(import.meta.dirname, '..');
const pages = documents().filter(({ path }) => path !== 'API.md');

const anchorsOf = (text: string): string[] => [
  ...headingAnchorsOf(text),
  ...[...text.matchAll(/<a [^>]*\bid="([^"]+)"/g)].map(([, id = '']) => id),
];

/** The anchors that GitHub gives to the headings. */
const headingAnchorsOf = (text: string): string[] =>
  text
    .replace(/```[\s\S]*?```/g, '')
    .split('\n')
    .filter((line) => /^#+ /.test(line))
    .map((line) =>
      line
        .replace(/^#+ /, '')
        .toLowerCase()
        .replace(/[^\p{L}\p{N}_\- ]/gu, '')
        .replaceAll(' ', '-'),
    );

const changelog = { path: 'CHANGELOG.md', text: readFileSync(join(ROOT, 'CHANGELOG.md'), 'utf8') };

it.each([...pages, changelog])('$path links to existing places', ({ path, text }) => {
  for (const [, link = ''] of text.matchAll(/\]\(([^)\s]+)\)/g)) {
    if (/^https?:/.test(link)) continue;
    const [file = '', anchor] = link.split('#');
    const target = file === '' ? path : normalize(join(dirname(path), file));
    expect(existsSync(join(ROOT, target)), `${path}: ${link}`).toBe(true);
    if (anchor !== undefined) expect(anchorsOf(readFileSync(join(ROOT, target), 'utf8')), link).toContain(anchor);
  }
});

it.each([
  // The design notes link to the pages for contributors.
  ['docs/README.md', /^docs\/(?!README|architecture|figures|design\/(?!README))(.*)/],
  ['docs/design/README.md', /^docs\/design\/(?!README)(.*)/],
])('%s lists every page of its folder', (file, listed) => {
  const index = readFileSync(join(ROOT, file), 'utf8');
  const names = pages.flatMap(({ path }) => listed.exec(path)?.[1] ?? []);
  expect(names).not.toEqual([]);
  expect(names.filter((name) => !index.includes(`](${name})`))).toEqual([]);
});

/** Deployed alarms and the messages of earlier releases name these places, so they must stay. */
const RELEASED_LINKS = [
  'runbook.md#empty-slots',
  'runbook.md#too-few-healthy-nodes',
  'runbook.md#failed-requests',
  'runbook.md#operator-action-required',
  'runbook.md#node-launches-denied',
  'runbook.md#fallback-active',
  'runbook.md#excess-cost',
  'runbook.md#the-spec-is-missing',
  'troubleshooting.md#locks-of-new-accounts',
  'construct.md#encrypt-volumes-with-your-own-key',
  'recipes.md#migrate-a-database',
  'permissions.md#imported-volume-keys',
  'troubleshooting.md#company-accounts',
  'llm.md#choose-the-gpus',
  'dependencies.md#uv',
  'dependencies.md#poetry',
  'dependencies.md#conda',
  'run.md#fix-a-failure-and-continue',
  'llm-reference.md#parsers',
  'checkpoints.md',
  'python.md',
  'batch-inference.md',
  'cost.md',
  'events.md',
  'llm.md',
  'network.md',
  'simulation.md',
  'snakemake.md',
  'task-reference.md',
  'tasks.md',
  'web-service.md',
  'checkpoint-reference.md',
  'cli.md',
  'company-accounts.md',
  'design/failover.md',
  'design/tasks.md#how-the-executor-works',
  'fine-tuning.md',
  'performance.md',
  'permissions.md',
  'python-reference.md',
  'rehearsal.md',
  'suspend.md',
  'up.md',
  'workers.md',
];

/** @param link a page below docs/, with or without an anchor */
function exists(link: string): boolean {
  const [file = '', anchor] = link.split('#');
  const page = pages.find(({ path }) => path === `docs/${file}`);
  return page !== undefined && (anchor === undefined || anchorsOf(page.text).includes(anchor));
}

it.each(RELEASED_LINKS)('keeps docs/%s, which a release names', (link) => {
  expect(exists(link)).toBe(true);
});

it('has each page and section that a message, a comment, or an example names', () => {
  const examples = readdirSync(join(ROOT, 'examples'), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.(py|mjs|yaml|sh)$/.test(name))
    .map((name) => ({ path: `examples/${name}`, text: readFileSync(join(ROOT, 'examples', name), 'utf8') }));
  // A section is an anchor, or a heading in quotes. The folder docs/research belongs to a project that a fact cites.
  const mention = /(?:"([^"]+)" in )?\bdocs\/(?!research)([a-z/-]+\.md)(#[a-z0-9-]+)?/g;
  const named = [...sources(), ...examples].flatMap(({ path, text }) =>
    [...text.matchAll(mention)].map(([, heading, file, anchor = '']) => ({
      path,
      link: heading === undefined ? `${file}${anchor}` : `${file}#${headingAnchorsOf(`# ${heading}`)[0]}`,
    })),
  );
  expect(named.length).toBeGreaterThan(100);
  expect(named.filter(({ link }) => !exists(link))).toEqual([]);
});

it.each(['uv', 'poetry', 'conda'])('has the recipe to which a task without %s points', (tool) => {
  const [, link = ''] = /docs\/(\S+#[a-z]+)/.exec(missingToolAdvice(`sh: 1: ${tool}: not found`) ?? '') ?? [];
  expect(exists(link), link).toBe(true);
});

it('leads from docs/tasks.md to the fields and the permissions, which releases look for there', () => {
  const text = readFileSync(join(ROOT, 'docs/tasks.md'), 'utf8');
  expect(text).toContain('(task-reference.md#submit-tasks)');
  expect(text).toContain('(permissions.md#submitting-tasks)');
});

describe('the commands in', () => {
  const found = pages.map(({ path, text }) => ({ path, commands: commandsIn(text) }));

  it.each(found.filter(({ commands }) => commands.length > 0))('$path exist', async ({ commands }) => {
    const program = await programFor('all');
    const silence = (one: Command) => {
      one.exitOverride().configureOutput({ writeErr: () => {}, writeOut: () => {} });
      if (one !== program) one.action(() => {});
      one.commands.forEach(silence);
    };
    silence(program);
    for (const command of commands) {
      // In the runbook, a description follows after several spaces.
      const words = splitCommand(command.replace(/^npx /, '').replace(/ {2,}.*/, ''), 'The command');
      await expect(program.parseAsync(words.slice(1), { from: 'user' }), command).resolves.toBeDefined();
    }
  });
});

it('names no repository of Synkti, because whoever owns that address could run code on the machines of readers', () => {
  const naming = [...documents(), ...sources()].filter(({ text }) => /github\.com\/synkti\b/.test(text));
  expect(naming.map(({ path }) => path)).toEqual([]);
});

/** These pages explain the design, or the flags that disturb it. */
const ABOUT_THE_PROTOCOL = /^docs\/(design\/|cli\.md)/;

it("needs none of the inner terms on users' pages", () => {
  const forUsers = pages.filter(({ path }) => /^(README|docs\/)/.test(path) && path !== 'docs/architecture.md');
  for (const { path, text } of forUsers) {
    // Names in code cannot change. Instance types and models have generations of their own.
    const prose = text.replace(/```[\s\S]*?```|`[^`]*`|current generation|generation config/g, '');
    expect(prose.match(/\b(generation|fenc(e|ing)|proof|prove[ds]? itself)\b/gi), path).toBeNull();
    if (!ABOUT_THE_PROTOCOL.test(path)) expect(prose.match(/\b(gossip|claims?|revisions?)\b/gi), path).toBeNull();
  }
});

const textOf = (path: string): string => readFileSync(join(ROOT, path), 'utf8');

it.each([
  ['Kuhn-Munkres (Hungarian)', 'core/placement/plan.ts'],
  ["Banker's algorithm", 'core/safety/check.ts'],
  ['partial, or no recovery', 'core/placement/evacuate.ts'],
  ['RAII', 'lib/temporary/cluster.ts'],
  ['stateless failover', 'core/slots/provisioning.ts'],
  ['peer-to-peer discovery', 'core/gossip/gossip.ts'],
  ['Ornstein-Uhlenbeck', 'packages/simulator/src/market/synthetic.ts'],
])('leads from the README to the method "%s", and on to %s', (method, file) => {
  expect(textOf('README.md')).toContain('](docs/design/methods.md)');
  const sections = textOf('docs/design/methods.md').toLowerCase().split('\n## ');
  const section = sections.find((one) => one.split('\n')[0]?.includes(method.toLowerCase()));
  expect(section).toContain(`\`${file}\``);
  expect(textOf(file).replaceAll('\n * ', ' ')).toContain(method);
});

it('says that NAT gateways cost money wherever an example creates a VPC that has them', () => {
  const apps = readdirSync(join(ROOT, 'examples'), { recursive: true, encoding: 'utf8' })
    .filter((name) => /\.(ts|py)$/.test(name))
    .map((name) => `examples/${name}`);
  const vpcs = [...pages.map(({ path }) => path), ...apps, 'bin/app.ts'].flatMap((path) =>
    (textOf(path).match(/\bec2\.Vpc\(.*/g) ?? []).map((line) => `${path}: ${line}`),
  );
  expect(vpcs.length).toBeGreaterThan(10);
  // The examples configure subnets only to make all of them public.
  expect(
    vpcs.filter((line) => !/subnetConfiguration|NAT gateways? costs (money|about \$\d+ a month)/.test(line)),
  ).toEqual([]);
});

// If the results have changed, also run scripts/simulation-pictures.ts, and check the figures in the text.
describe('the output of the simulator', { skip: !LONG }, () => {
  const shown = pages.flatMap(({ text }) => [...text.matchAll(/```console\n\$ synkti (simulate.*)\n([\s\S]*?)```/g)]);

  it.each([...new Set(shown.map(([, command = '']) => command))])('is what synkti %s prints', async (command) => {
    const program = await programFor('all');
    vi.stubEnv('COLUMNS', '80');
    onTestFinished(() => void vi.unstubAllEnvs());
    let printed = '';
    const write = vi.spyOn(process.stdout, 'write').mockImplementation((text) => {
      printed += String(text);
      return true;
    });
    await program
      .parseAsync([...command.split(' '), '--jobs', '1'], { from: 'user' })
      .finally(() => write.mockRestore());
    for (const [, , output = ''] of shown.filter(([, one]) => one === command)) {
      for (const part of output.split(/^\.\.\.$/m)) expect(stripVTControlCharacters(printed)).toContain(part.trim());
    }
  });
});
