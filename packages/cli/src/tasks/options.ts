/** The flags and the form of the help that `synkti run` and `synkti submit` share. */

import { HELP_GROUPS } from '@synkti/core/tasks/queue/input/options/row';
import { type OptionFacts, TASK_OPTIONS, type TaskInput } from '@synkti/core/tasks/queue/input/task-options';
import { type ALL_OPTIONS, isRepeatable, type RunOptions } from '@synkti/jobs/submit';
import type { Command } from 'commander';
import { collect } from '../flags.ts';

type Key = keyof TaskInput | keyof RunOptions;

const position = ({ cli }: OptionFacts): number => cli?.help[1] ?? 0;

/** @param helps replace the usual texts */
export function addTaskOptions(
  command: Command,
  helps: Partial<Record<Key, string>> = {},
  rows: typeof ALL_OPTIONS = TASK_OPTIONS,
): Command {
  for (const group of HELP_GROUPS) {
    command.optionsGroup(`${group}:`);
    const below = rows.filter(([, { cli }]) => cli?.help[0] === group);
    for (const [name, { flag: main, parts = {} }] of below.sort(([, a], [, b]) => position(a) - position(b))) {
      for (const flag of main === undefined ? [] : [main, ...Object.values(parts)]) {
        const [usage, help] = flag;
        if (isRepeatable(flag)) command.option(usage, helps[name as Key] ?? help, collect);
        else command.option(usage, helps[name as Key] ?? help);
      }
    }
  }
  return command.optionsGroup('Cluster:');
}

/** The flags fill several screens, so the examples come before them. */
export const startWithExamples = (command: Command, examples: string): Command =>
  command.addHelpText('before', `Examples:\n${examples}\n`);
