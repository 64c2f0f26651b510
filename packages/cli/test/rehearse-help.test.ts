import { FLAGS, type FlagName, optionOf } from '@synkti/rehearsal';
import { expect, it } from 'vitest';
import { treeOf } from '../src/completion/scripts.ts';
import { programFor } from '../src/main.ts';

const ALL_FLAGS = Object.keys(FLAGS).map((name) => optionOf(name as FlagName));

/** Returns what the parser prints before it ends the program. */
async function printed(...args: readonly string[]): Promise<string> {
  const program = await programFor('rehearse');
  const parts: string[] = [];
  const write = (part: string): void => void parts.push(part);
  for (const command of program.commands) {
    command.configureOutput({ writeOut: write, writeErr: write, getOutHelpWidth: () => 80 });
  }
  await expect(program.parseAsync([...args], { from: 'user' })).rejects.toHaveProperty('exitCode');
  return parts.join('');
}

const flagsIn = (help: string): string[] => [...help.matchAll(/^ {2}(--[\w-]+)/gm)].map(([, flag = '']) => flag);

it("--help fits two screens, with the flags for one's own program and the way to the others", async () => {
  const help = await printed('rehearse', '--help');
  expect(help.split('\n').length).toBeLessThanOrEqual(66);
  expect(flagsIn(help)).toEqual(expect.arrayContaining(['--app', '--workload', '--task-file', '--help-all']));
  expect(flagsIn(help)).not.toContain('--lose-replies');
  expect(await printed('help', 'rehearse')).toBe(help);
});

it('--help-all has every flag', async () => {
  expect(flagsIn(await printed('rehearse', '--help-all')).sort()).toEqual([...ALL_FLAGS, '--help-all'].sort());
});

it('completes and suggests the flags of the second level', async () => {
  const [own] = treeOf(await programFor('rehearse')).filter(({ path }) => path[0] === 'rehearse');
  expect(own?.options.map(({ flag }) => flag)).toEqual(expect.arrayContaining(ALL_FLAGS));
  expect(await printed('rehearse', '--lose-replys')).toContain('Did you mean --lose-replies?');
});
