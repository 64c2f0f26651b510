/** Names what a new submission changes, apart from its files. A member that is carried over did not get any of it. */
import { needsGpu } from '../../sizes/gpus.js';
import { several } from '../../text/format.js';
import { printable } from '../../text/printable.js';
import { shellWord } from '../../text/split-command.js';
import { secretsOfTask } from '../cluster-secrets.js';
import { taskNeed } from '../need.js';
import { sharedEnvironment } from '../queue/arrays.js';
import { MAX_LACK_LENGTH } from '../queue/continuation-format.js';
import { dataText } from '../queue/data-urls.js';
import type { TaskSpec } from '../queue/task.js';

const MAX_SHOWN = 160;

const words = (list: readonly string[]): string => {
  const text = printable(list.map(shellWord).join(' ')).replace(/\s+/g, ' ');
  return text === '' ? 'none' : text.length > MAX_SHOWN ? `${text.slice(0, MAX_SHOWN)}...` : text;
};

const LISTS: Readonly<Record<string, (task: TaskSpec) => readonly string[]>> = {
  command: ({ work }) => (work.kind === 'process' ? work.command : [work.image, ...work.args]),
  setup: ({ workdir }) => (workdir?.setup === undefined ? [] : [workdir.setup]),
  data: ({ data }) => data.map(dataText),
};

/** Returns a phrase for each change. It has no values of variables, which can be secrets. */
export function changesBetween(old: TaskSpec, task: TaskSpec): string[] {
  const lists = Object.entries(LISTS).flatMap(([name, of]) =>
    JSON.stringify(of(old)) === JSON.stringify(of(task))
      ? []
      : `the ${name} ${words(of(task))} (was: ${words(of(old))})`,
  );
  const [before, after] = [old, task].map(
    (one) => new Map(Object.entries({ ...sharedEnvironment(one), ...secretsOfTask(one) })),
  );
  const names = [...new Set([...(before?.keys() ?? []), ...(after?.keys() ?? [])])];
  const changed = names.filter((name) => before?.get(name) !== after?.get(name));
  const variables =
    changed.length === 0 ? [] : [`the ${changed.length === 1 ? 'variable' : 'variables'} ${several(changed, 12)}`];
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
  return notes;
}
