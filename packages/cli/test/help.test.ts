import { existsSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { expect, it, onTestFinished, vi } from 'vitest';
import { main, programFor } from '../src/main.ts';

async function run(...args: string[]) {
  let text = '';
  for (const stream of [process.stdout, process.stderr]) {
    vi.spyOn(stream, 'write').mockImplementation((part) => {
      text += part;
      return true;
    });
  }
  const listeners = process.stdout.listeners('error');
  try {
    await main(args);
    return { text, code: process.exitCode ?? 0 };
  } finally {
    process.exitCode = undefined;
    vi.restoreAllMocks();
    for (const one of process.stdout.listeners('error'))
      if (!listeners.includes(one)) process.stdout.off('error', one as () => void);
  }
}

it.each([[[]], [['status']], [['tasks', 'logs']]])('prints the help of %j for -h', async (words) => {
  const short = await run(...words, '-h');
  expect(short).toEqual({ code: 0, text: (await run(...words, '--help')).text });
  expect(short.text).toContain(`Usage: ${['synkti', ...words].join(' ')}`);
});

it.each(['help tasks retry', 'tasks help retry'])('prints the help of the subcommand for %s', async (words) => {
  expect(await run(...words.split(' '))).toEqual({ code: 0, text: (await run('tasks', 'retry', '--help')).text });
});

it.each([
  ['cancel', 2, 'synkti tasks cancel ID'],
  ['cancel train', 2, 'synkti tasks cancel train'],
  ['sweep --each A=1,2 -- true', 2, '\n  synkti run --each LR=0.1,0.01 train.py'],
  ['sbatch train.py', 2, '\n  synkti run train.py'],
  ['help sweep', 0, '--each'],
])('points from synkti %s to the command for tasks', async (words, code, command) => {
  expect(await run(...words.split(' '))).toEqual({ code, text: expect.stringContaining(command) });
});

it.each([
  [['help'], /^Manual: (.*)$/m],
  [['help'], /^Sample projects: (.*)$/m],
  [['help', 'sweep'], /synkti sweep '?(.*examples.grid\.json)/],
  [['init', 'service', '--gpu'], /^(.*llm\.md)$/m],
])('names for %j a path that exists, wherever the command runs', async (words, pattern) => {
  const before = process.cwd();
  onTestFinished(() => process.chdir(before));
  for (const folder of [dirname(before), import.meta.dirname]) {
    process.chdir(folder);
    const [, path = ''] = pattern.exec((await run(...words)).text) ?? [];
    expect(existsSync(path), `${path} in ${folder}`).toBe(true);
  }
});

it('prints the version for -v', async () => {
  expect(await run('-v')).toEqual(await run('--version'));
});

it('accepts logs -f', async () => {
  // The interval is checked after --follow, which it needs.
  expect((await run('logs', '-f', '--interval', '1s')).text).toContain('--interval must be from');
});

it.each([
  ['deploy', 'npx cdk deploy'],
  ['create', 'npx synkti init tasks'],
  ['destroy', 'npx synkti cdk-destroy'],
])('points from synkti %s to the CDK', async (name, command) => {
  expect(await run(name)).toEqual({ code: 2, text: expect.stringContaining(command) });
});

it('has examples that can be pasted into a shell', async () => {
  const all = (command: Command): Command[] => [command, ...command.commands.flatMap(all)];
  const lines = all(await programFor('all')).flatMap((command) => {
    let text = '';
    command.configureOutput({ writeOut: (part) => (text += part) }).outputHelp();
    return text.split('\nExamples:\n')[1]?.split('\n\n')[0]?.trimEnd().split('\n') ?? [];
  });
  expect(lines.length).toBeGreaterThan(100);
  // A gap inside a line starts a remark without `#`, and a line without indentation is prose.
  expect(lines.filter((line) => !/^ {2}/.test(line) || /^ +[^# ][^#]*\S {2,}[^# ]/.test(line))).toEqual([]);
});

it('fits on two screens, and starts with run', async () => {
  const lines = (await run('help')).text.split('\n');
  expect(lines[0]).toContain('synkti run');
  expect(lines.length).toBeLessThanOrEqual(48);
  expect(lines.filter((line) => line.length > 80 && !line.includes(': /'))).toEqual([]);
});

it.each(['run', 'submit'])('starts the help of %s with examples', async (name) => {
  expect((await run('help', name)).text).toMatch(/^Examples:\n[\s\S]*\nResources:\n {2}--cpus/);
});
