/** Words the differences (options.ts) that need a sentence of their own. */
import { needsGpu } from '../../sizes/gpus.ts';
import { several } from '../../text/format.ts';
import { shellWord } from '../../text/split-command.ts';
import { taskNeed } from '../need.ts';
import { MAX_LACK_LENGTH } from '../queue/continuation/continuation-format.ts';
import { TASK_OPTIONS } from '../queue/input/task-options.ts';
import type { TaskSpec } from '../queue/task.ts';
import { beforeAndAfter } from './differences.ts';
import { compareOptions } from './options.ts';

/**
 * A carried member is done, so it does not matter where it ran, what it waited for, or which files the others keep.
 * @param name an option, or a part of one such as `checkpoint.interval`
 */
const changesResults = (name: string): boolean =>
  TASK_OPTIONS.some(([option, { compared }]) => option === name.replace(/\..*/, '') && compared.changesResults);

/** Returns a phrase for each change that a carried member did not get. */
export function changesBetween(old: TaskSpec, task: TaskSpec): string[] {
  const differences = compareOptions(old, task, true);
  const lists = differences
    .filter(({ kind, name }) => kind === 'option' && changesResults(name))
    .map((one) => `the ${one.name} ${beforeAndAfter(one)}`);
  const others = differences.filter(({ kind }) => kind !== 'option');
  const given = new Set(others.flatMap(({ change, name }) => (change === 'removed' ? [] : name)));
  const removed = new Set(others.flatMap(({ name }) => (given.has(name) ? [] : name)));
  const phrase = (start: string, names: ReadonlySet<string>): string[] =>
    names.size === 0 ? [] : [`${start} ${names.size === 1 ? 'variable' : 'variables'} ${several([...names], 12)}`];
  const variables = [...phrase('the', given), ...phrase('the removal of the', removed)];
  return [...lists, ...variables].map((text) => text.slice(0, MAX_LACK_LENGTH));
}

/**
 * Returns a sentence for each request of the old task that the new one drops. A continued task inherits none of them, so a
 * training could otherwise fall back to the CPU, or fill its disk, without a word.
 */
export function droppedRequests(name: string, old: TaskSpec, task: TaskSpec): string[] {
  const { id, gpuModels, diskGiB = 0 } = task;
  const { gpuModels: oldModels, diskGiB: oldGiB = 0, gpuMemoryMiB, work } = old;
  const notes: string[] = [];
  const gpus = [oldModels?.join(',') ?? [], (work.gpus ?? 0) > 0 ? String(work.gpus) : []].flat().join(':');
  const flags = [
    ...(gpus === '' ? [] : [`--gpus ${shellWord(gpus)}`]),
    ...(gpuMemoryMiB > 0 ? [`--gpu-memory ${gpuMemoryMiB}MiB`] : []),
  ];
  const had = flags.length === 0 ? 'all GPUs of its node' : flags.join(' ');
  if (needsGpu(taskNeed(old)) && !needsGpu(taskNeed(task))) {
    notes.push(`${id} requests no GPU, but ${name} had ${had}.`);
  } else if (oldModels !== undefined && !gpuModels?.every((model) => oldModels.includes(model))) {
    notes.push(`${id} runs on ${gpuModels?.join(' or ') ?? 'any GPU model'}, but ${name} had ${had}.`);
  }
  if (diskGiB < oldGiB) {
    notes.push(
      `${id} reserves ${diskGiB === 0 ? 'no' : `${diskGiB} GiB of`} disk, but ${name} had --disk ${oldGiB}GiB.`,
    );
  }
  if (old.onDemandAfter !== undefined && task.onDemandAfter === undefined) {
    const flag = old.onDemandAfter === 0 ? '--on-demand' : `--on-demand-after ${old.onDemandAfter}`;
    notes.push(`${id} stays on Spot, but ${name} had ${flag}.`);
  }
  return notes;
}
