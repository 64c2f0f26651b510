/**
 * The table of the options that users can write in a task. Task files, flags, project settings, the stored spec, `--continue`,
 * and the APIs all follow it. queue/submission.ts checks the rules that involve the values of several options.
 *
 * A new option needs a row in options/, a field in queue/task.ts, and the code that obeys it. docs/architecture.md has the steps.
 */

import type { Field, ReadBy } from '../../../spec/field.ts';
import { storedSecrets } from '../../cluster-secrets.ts';
import { localDataOf } from '../data/data-urls.ts';
import type { Feature } from '../nodes/features.ts';
import type { TaskSpec } from '../task.ts';
import { EXECUTION_OPTIONS } from './options/execution.ts';
import { INPUT_OPTIONS } from './options/inputs.ts';
import { PROGRAM_OPTIONS } from './options/program.ts';
import type { TaskOption } from './options/row.ts';
import { asNumber, type InputContext } from './task-input.ts';

export type { OptionFacts, TaskFlag, TaskOption } from './options/row.ts';

const OPTIONS = { ...PROGRAM_OPTIONS, ...EXECUTION_OPTIONS, ...INPUT_OPTIONS };

type OptionName = keyof typeof OPTIONS;
type OptionReaders = { readonly [K in OptionName]: (field: Field) => ReturnType<(typeof OPTIONS)[K]['read']> };

/** A task with validated values and defaults. Sizes are in MiB, and durations in ms. */
export type TaskInput = ReadBy<OptionReaders>;

export const TASK_OPTIONS = Object.entries(OPTIONS) as readonly (readonly [name: OptionName, option: TaskOption])[];

/** Returns a reader for each key of a task. */
export const taskInputReaders = (ctx: InputContext): OptionReaders =>
  Object.fromEntries(
    TASK_OPTIONS.map(([name, { read, flag }]) => [
      name,
      (field: Field) => read(flag?.[2] === 'number' || name === 'count' ? asNumber(field) : field, ctx),
    ]),
  ) as OptionReaders;

/** Returns the fields of the spec that take the value of one option. */
export const storedOptions = (task: TaskInput): object => ({
  ...Object.fromEntries(
    TASK_OPTIONS.flatMap(([name, { stored }]) => (stored === undefined ? [] : [[stored, task[name]]])),
  ),
  ...storedSecrets(task.secrets),
});

/** Returns undefined if the task needs no feature. */
export function requiredFeatures(task: TaskInput): readonly Feature[] | undefined {
  const features = TASK_OPTIONS.flatMap(([name, { feature }]) => (task[name] === undefined ? [] : (feature ?? [])));
  if (task.array?.maxRunning !== undefined) features.push('throttle');
  if (storedSecrets(task.secrets).clusterSecrets !== undefined) features.push('clusterSecrets');
  if (task.checkpoint?.pause === true) features.push('checkpointPause');
  if (task.checkpoint?.resume !== undefined) features.push('exactSaves');
  if (task.checkpoint?.folder === '.' || task.output === '.') features.push('wholeWorkdir');
  if (task.data.some((url) => localDataOf(url) !== null)) features.push('localData');
  return features.length === 0 ? undefined : [...new Set(features)];
}

/** Returns the labels and texts with which `synkti tasks show` describes the options of a task. */
export const optionFacts = (spec: TaskSpec, nowMs: number): [label: string, text: string][] =>
  TASK_OPTIONS.flatMap(([, { shown }]) => {
    const text = shown?.[1](spec, nowMs) ?? null;
    return shown === undefined || text === null ? [] : [[shown[0], text]];
  });
