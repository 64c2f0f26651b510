/** Reads what a task asks of the launch of its node, its GPU models, its disk, and On-Demand capacity, as stored and as users write it. */

import { knownGpuModel } from '../../../hardware/gpu-models.ts';
import { Field, optional, type Readers } from '../../../spec/field.ts';
import { isObject } from '../../../text/json.ts';
import { TaskProblem } from '../input/problems.ts';
import { readMiB } from '../input/units.ts';

const MAX_GPU_MODELS = 20;
/** The largest gp3 volume. */
const MAX_DISK_GIB = 65_536;

/** All later comparisons are exact, so each known name gets EC2's spelling here. */
function gpuModels(field: Field): readonly string[] {
  const names = field.list(1, MAX_GPU_MODELS).map((name) => name.text(/^\w[\w -]{0,39}$/, 'a GPU model such as "L4"'));
  return [...new Set(names.map((name) => knownGpuModel(name) ?? name))];
}

/** The highest value of `--on-demand-after`. */
export const MAX_ON_DEMAND_AFTER = 100;

export const REQUEST_FIELDS = {
  /** The task runs only on a node with one of these GPU models. If this is absent, any model will do. */
  gpuModels: optional(gpuModels),
  /** The disk that the task reserves on its node. If this is absent, it reserves none. */
  diskGiB: optional((field) => field.integer(1, MAX_DISK_GIB)),
  /** Once the task has lost this many nodes, it runs only on On-Demand nodes: see on-demand.ts. */
  onDemandAfter: optional((field) => field.integer(0, MAX_ON_DEMAND_AFTER)),
} satisfies Readers;

/** Accepts a list, or names that are separated by commas. */
export const readGpuModels = (field: Field): readonly string[] =>
  gpuModels(typeof field.json === 'string' ? new Field(field.name, field.json.split(/, ?/)) : field);

/** A number alone means MiB for memory, and GB for the disks of other tools, so either reading would surprise somebody. */
export function readDiskGiB(field: Field): number {
  const hasUnit = typeof field.json === 'string' && /^[\d.]+ ?[KMGT]i?B?$/i.test(field.json.trim());
  const gib = hasUnit ? Math.ceil(readMiB(field) / 1_024) : 0;
  if (gib < 1 || gib > MAX_DISK_GIB) throw field.wrong('a size with its unit, such as "500GiB", of at most 64 TiB');
  return gib;
}

/**
 * Turns SkyPilot's `L4:1,A10G:1` and `{L4:1,A10G:1}` into `L4,A10G:1`. A task has one count, so different counts remain,
 * and are refused.
 */
function withOneCount(text: string): string {
  const list = text
    .trim()
    .replace(/^\{(.*)\}$/, '$1')
    .trim();
  const entries = list.split(',').map((entry) => /^([^:]+): ?(\d+)$/.exec(entry.trim()));
  const count = entries[0]?.[2];
  if (count === undefined || entries.some((entry) => entry?.[2] !== count)) return list;
  return `${entries.map((entry) => entry?.[1])}:${count}`;
}

/** Turns `gpus` in the form of the flag, such as `A10G,L4:2`, into the two keys of a task file. */
export function withGpuModels(task: object): object {
  if (!isObject(task) || typeof task.gpus !== 'string') return task;
  const [, names, count] = /^([a-z][^:]*)(?::(\d{1,9}))?$/i.exec(withOneCount(task.gpus)) ?? [];
  const isKnown = names?.split(/, ?/).every((name) => knownGpuModel(name) !== undefined) === true;
  if (count === undefined && !isKnown) {
    if (!/:|^[a-z]+\d/i.test(task.gpus)) return task;
    throw new Field('.gpus', task.gpus).wrong('a number, or models and a number, such as "L4:1" or "A10G,L4:2"');
  }
  if (task.gpuModels != null) throw new TaskProblem('has models in "gpus" and in "gpuModels". Use one.');
  return { ...task, gpus: Number(count ?? 1), gpuModels: names };
}
