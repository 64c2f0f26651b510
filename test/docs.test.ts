/** Checks the links of the documents, and parses each `synkti` command in them as the command line does. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import type { Command } from 'commander';
import { describe, expect, it } from 'vitest';
import { splitCommand } from '../core/text/split-command.js';
import { programFor } from '../tools/cli/main.js';
import { commandsIn } from './commands.js';
import { documents, sources } from './sources.js';

const ROOT = join(import.meta.dirname, '..');
const pages = documents().filter(({ path }) => path !== 'API.md' && path !== 'tools/emulator/README.md');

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

it.each(pages)('$path links to existing places', ({ path, text }) => {
  for (const [, link = ''] of text.matchAll(/\]\(([^)\s]+)\)/g)) {
    if (/^https?:/.test(link)) continue;
    const [file = '', anchor] = link.split('#');
    const target = file === '' ? path : normalize(join(dirname(path), file));
    expect(existsSync(join(ROOT, target)), `${path}: ${link}`).toBe(true);
    if (anchor !== undefined) expect(anchorsOf(readFileSync(join(ROOT, target), 'utf8')), link).toContain(anchor);
  }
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

it("needs none of the inner terms on users' pages", () => {
  const forUsers = pages.filter(({ path }) => /^(README|docs\/)/.test(path) && path !== 'docs/architecture.md');
  for (const { path, text } of forUsers) {
    // Names in code cannot change. Instance types and models have generations of their own.
    const prose = text.replace(/```[\s\S]*?```|`[^`]*`|current generation|generation config/g, '');
    expect(prose.match(/\b(generation|fenc(e|ing)|proof|prove[ds]? itself)\b/gi), path).toBeNull();
  }
});
