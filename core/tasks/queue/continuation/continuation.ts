/** Finds the sources of continued tasks, and builds their specs. continuation-format.ts explains what they are. */

import { memberId, splitMemberId } from '../arrays/member-id.ts';
import { type Run, type TaskSpec, withoutFeature } from '../task.ts';
import type { Continuation, SourceGroup } from './continuation-format.ts';

export interface Source extends Run {
  /** The ID of the task that began the work. Programs store absolute paths, so all tasks that follow get its paths. */
  readonly home: string;
}

/** Returns the ID of a later member of the same array. */
function shifted(id: string, offset: number): string {
  const member = splitMemberId(id);
  return member === null ? id : memberId(member.array, member.index + offset);
}

function sourceIn([first, , key, home]: SourceGroup, index: number): Source {
  const [id = '', run] = key.split('.');
  return { id: shifted(id, index - first), run: Number(run), home: shifted(home ?? id, index - first) };
}

export function sourceAt({ sources }: Continuation, index: number): Source | null {
  const group = sources.find(([first, count]) => first <= index && index < first + count);
  return group === undefined ? null : sourceIn(group, index);
}

/** Returns the source of a single task or of a member, or null if it starts from the beginning. */
export const sourceOf = ({ continues, environment }: Pick<TaskSpec, 'continues' | 'environment'>): Source | null =>
  continues === undefined ? null : sourceAt(continues, Number(environment.SYNKTI_ARRAY_INDEX ?? 0));

export const sourceIds = ({ sources }: Continuation): string[] =>
  sources.flatMap(([, count, key]) =>
    Array.from({ length: count }, (_, offset) => shifted(key.replace(/\..*/, ''), offset)),
  );

/** Returns the ID that the absolute paths of a task contain. */
export const homeOf = (spec: TaskSpec): string => sourceOf(spec)?.home ?? spec.id;

/** Joins neighbors, because an array can have 100,000 members. @param sources in ascending order of their indexes */
export function groupSources(sources: Iterable<readonly [index: number, source: Source]>): SourceGroup[] {
  const groups: [number, number, string, string?][] = [];
  for (const [index, { id, run, home }] of sources) {
    const last = groups.at(-1);
    const next = last === undefined || last[0] + last[1] !== index ? null : sourceIn(last, index);
    if (last !== undefined && next?.id === id && next.run === run && next.home === home) last[1]++;
    else groups.push(home === id ? [index, 1, `${id}.${run}`] : [index, 1, `${id}.${run}`, home]);
  }
  return groups;
}

/** Leaves out the sources of the other members, which the record of each member would repeat. */
export function forMember(continues: Continuation, index: number): Continuation {
  const source = sourceAt(continues, index);
  return { ...continues, sources: groupSources(source === null ? [] : [[index, source]]) };
}

const COPY_NEEDS = { memoryMiB: 1, gpuMemoryMiB: 0, expectedMs: 10_000 } as const;

function withGpus(work: TaskSpec['work'], gpus: number | undefined): TaskSpec['work'] {
  if (work.kind === 'container') return { ...work, gpus: gpus ?? 0 };
  const { gpus: _, ...rest } = work;
  return gpus === undefined ? rest : { ...rest, gpus };
}

/** Returns the template of the members that are carried over from these sources. */
export function carriedSpec(task: TaskSpec, { id, sources }: Continuation, lacks: readonly string[]): TaskSpec {
  const { cpus, gpuModels, diskGiB, onDemandAfter, maxRunning, ...rest } = task;
  const { memoryMiB, gpuMemoryMiB, expectedMs, work } = task;
  const needs = {
    memoryMiB,
    gpuMemoryMiB,
    ...(cpus !== undefined && { cpus }),
    ...(gpuModels !== undefined && { gpuModels }),
    ...(diskGiB !== undefined && { diskGiB }),
    ...(onDemandAfter !== undefined && { onDemandAfter }),
    ...(maxRunning !== undefined && { maxRunning }),
    ...(expectedMs !== null && { expectedMs }),
    ...(work.gpus !== undefined && { gpus: work.gpus }),
  };
  const continues = { id, sources, carried: { lacks, needs } };
  return { ...rest, ...COPY_NEEDS, work: withGpus(work, undefined), continues };
}

/** Returns the task as it would have been submitted without `--continue`. */
export function withoutContinuation(task: TaskSpec): TaskSpec {
  const { continues, ...rest } = task;
  if (continues === undefined) return task;
  const plain = withoutFeature(rest, 'continue');
  if (continues.carried === undefined) return plain;
  const { gpus, expectedMs = null, ...needs } = continues.carried.needs;
  return { ...plain, ...needs, expectedMs, work: withGpus(task.work, gpus) };
}

/** Returns the end of a sentence about the source of a carried task. */
export function carriedText({ carried }: Continuation): string {
  const lacks = carried?.lacks ?? [];
  return `ran with the old files${lacks.length === 0 ? '' : `, and did not get ${lacks.join(', or ')}`}`;
}
