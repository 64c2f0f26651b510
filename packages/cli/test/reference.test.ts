import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { commandNames } from '../src/commands.ts';
import { programFor } from '../src/main.ts';
import { reference } from '../src/reference.ts';

it('docs/cli.md matches the help of the commands (to update it, run node scripts/cli-docs.ts)', async () => {
  const written = readFileSync(join(import.meta.dirname, '../../..', 'docs', 'cli.md'), 'utf8');
  expect(written).toBe(await reference());
});

it('every command has a description, and an example if it has options', async () => {
  const program = await programFor('all');
  expect(program.commands.map((command) => command.name())).toEqual(commandNames());
  for (const command of program.commands) {
    expect(command.description(), command.name()).not.toBe('');
    let text = '';
    command.configureOutput({ writeOut: (part) => (text += part) });
    command.outputHelp();
    expect(text, command.name()).toContain('Examples:');
  }
});

it('every command and subcommand has examples, exit codes, and --json', async () => {
  const program = await programFor('all');
  const commands = program.commands.flatMap((command) => [command, ...command.commands]);
  expect(commands.length).toBeGreaterThan(commandNames().length);
  // Programs do not parse the output of completion, which is a shell script.
  for (const command of commands.filter((one) => one.name() !== 'completion')) {
    let text = '';
    command.configureOutput({ writeOut: (part) => (text += part) });
    command.outputHelp();
    const lacks = ['Examples:\n', '  synkti ', '\nExit codes: ', '--json'].filter((part) => !text.includes(part));
    expect({ command: command.name(), lacks }).toEqual({ command: command.name(), lacks: [] });
  }
});

it('lists the commands without loading their files', async () => {
  const names = (await programFor(null)).commands.map((command) => command.name());
  expect(names).toEqual(commandNames());
  expect((await programFor('status')).commands.filter((command) => command.options.length > 1)).toHaveLength(1);
});
