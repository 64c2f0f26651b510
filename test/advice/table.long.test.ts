/** Keeps advice from coming without a test. run.ts plays the scenarios. */
import { readFileSync } from 'node:fs';
import { programFor } from '@synkti/cli';
import { REMEDIES } from '@synkti/client/test/internals';
import type { Command } from 'commander';
import { expect, it } from 'vitest';
import { isTest, sources } from '../sources.ts';
import { TRIALS } from './table.ts';

const SOURCE = sources(['agent', 'aws', 'core', 'lib/temporary', 'packages']).filter(({ path }) => !isTest(path));

it('gives each row to one place, so that new advice cannot borrow the test of another', () => {
  const used = SOURCE.flatMap(({ text }) => [...text.matchAll(/\bremedy: '([\w-]+)'/g)].map(([, name]) => name));
  expect(used.sort()).toEqual(Object.keys(REMEDIES).sort());
});

it('finds each test to which the table refers', () => {
  for (const trial of Object.values(TRIALS).flat())
    if ('title' in trial) expect(readFileSync(trial.file, 'utf8'), trial.file).toContain(`'${trial.title}`);
});

/** Returns the words that a command does not know. What follows its program or a `--` belongs to that program. */
function unknownWords(command: Command, [word, ...rest]: readonly string[]): string[] {
  if (word === undefined || word === '--') return [];
  const inner = command.commands.find((one) => [one.name(), ...one.aliases()].includes(word.replace(/X$/, '')));
  if (inner !== undefined) return unknownWords(inner, rest);
  if (!word.startsWith('--')) {
    if (command.parent === null) return word === 'X' || word === 'help' ? [] : [word];
    return command.name() === 'run' && word !== 'X' ? [] : unknownWords(command, rest);
  }
  // A command such as `tasks` passes its flags on to its default subcommand.
  const options = [command, ...command.commands, ...(command.parent ? [command.parent] : [])].flatMap(
    (one) => one.options,
  );
  const option = options.find(({ long }) => long === word.replace(/X$|=.*/, ''));
  const isKnown = option !== undefined || word === '--X' || word === '--help';
  return [...(isKnown ? [] : [word]), ...unknownWords(command, rest.slice(option?.required ? 1 : 0))];
}

it('suggests only commands and flags that exist, also in errors and in the texts of nodes', async () => {
  const program = await programFor('all');
  const lines = SOURCE.flatMap(({ path, text }) => {
    const plain = text.replace(/^\s*(\/?\*|\/\/).*/gm, '').replace(/\$\{(?:[^{}]|\{[^{}]*\})*\}/g, 'X');
    const inTexts = [...plain.matchAll(/(?:\\n {2}|['"`] {2}|: )synkti ([a-z][^\\'"`\n;|&>(]*)/g)];
    const inLists = [...plain.matchAll(/\['synkti', ((?:'[\w-]+', )+)/g)];
    return [...inTexts, ...inLists].map(([, line = '']) => ({
      path,
      words: line.replace(/[.,] .*|\.$/, (end) => (line.includes("'") ? end : '')).match(/[^\s',]+/g) ?? [],
    }));
  });
  expect(lines.length).toBeGreaterThan(150);
  expect(unknownWords(program, ['tasks', 'retry', 'a', '--form-start'])).toEqual(['--form-start']);
  expect(lines.filter(({ words }) => unknownWords(program, words).length > 0)).toEqual([]);
});
