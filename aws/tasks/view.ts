/** A task as users see it, from its objects in the bucket. */

import { reusedKeys } from '@synkti/core/stored/tasks/records';
import type { Blockage } from '@synkti/core/tasks/gates/blockage';
import { parentArrayId } from '@synkti/core/tasks/queue/arrays/arrays';
import { taskValues, type Values } from '@synkti/core/tasks/queue/arrays/each';
import { classifyTask, isFinal } from '@synkti/core/tasks/queue/classify';
import { type OpenEntry, parseArrayKey } from '@synkti/core/tasks/queue/keys';
import { parseRecordLine } from '@synkti/core/tasks/queue/parse';
import type { Idleness } from '@synkti/core/tasks/queue/reports/idleness';
import { type Lease, type TaskRecord, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';

export const STATES = ['waiting', 'running', 'done', 'failed', 'canceled'] as const;
export type State = (typeof STATES)[number];

export interface TaskView {
  /** `id.run`. */
  readonly key: string;
  readonly id: string;
  readonly run: number;
  readonly state: State;
  readonly priority: number;
  readonly submittedMs: number;
  /** Null: no node has claimed the task. */
  readonly lease: Lease | null;
  /** Null: not read yet. The open object with this key has the spec. */
  readonly spec: TaskSpec | null;
  readonly openKey: string | null;
  /** ID of the array. Null: the task was submitted alone. */
  readonly array: string | null;
  /** This is present if the array is a sweep. */
  readonly values?: Values;
  /** The number of combinations of the sweep. This is present if its submission selected only some of them. */
  readonly combinations?: number;
  /** The array from which `submit --continue` has carried the task over. It ran with the old files. */
  readonly carriedFrom?: string;
  /** The holder has not renewed its lease in time, so another node can claim the task. */
  readonly overdue: boolean;
  /** This is present while the task waits for others, or for its turn in its array. */
  readonly blocked?: Blockage;
  /** The warning that a running task may hang. Only packages/jobs/src/tasks/reports/idle-tasks.ts reads it from the bucket. */
  readonly idle?: Idleness;
  /** This is present if two different tasks have had this ID and run: see {@link withReusedIds}. */
  readonly isIdReused?: true;
  /** This is present if the task counts as canceled because its cluster was deleted before it ended. */
  readonly isAbandoned?: true;
}

/** Says the state after a task's name: `is running`, or `has failed`. */
export const stateText = (state: TaskView['state']): string => (state === 'failed' ? 'has failed' : `is ${state}`);

export { isFinal };

/** True if the task will not start until somebody retries another one. */
export const isStuck = ({ blocked }: TaskView): boolean => blocked?.obstacle != null;

export const finalLease = (lease: Lease): boolean => isFinal(lease.state);

/** @param leaseAgeMs age of the lease according to the clock of S3 */
export function openView(entry: OpenEntry, lease: Lease | null, leaseAgeMs: number, leaseMs: number): TaskView {
  const overdue = lease?.state === 'held' && leaseAgeMs > leaseMs;
  return {
    key: taskKey(entry),
    id: entry.id,
    run: entry.run,
    state: stateOf(lease, leaseAgeMs, leaseMs),
    priority: entry.priority,
    submittedMs: entry.submittedMs,
    lease,
    spec: null,
    openKey: entry.key,
    array: parseArrayKey(entry.key)?.id ?? null,
    overdue,
  };
}

function endedView({ spec, lease }: TaskRecord): TaskView {
  return {
    key: taskKey(spec),
    id: spec.id,
    run: spec.run,
    state: stateOf(lease),
    priority: spec.priority,
    submittedMs: spec.submittedMs,
    lease,
    spec,
    openKey: null,
    array: parentArrayId(spec),
    ...memberFields(spec, spec.id),
    overdue: false,
  };
}

/** @param spec the spec of the task, or of its array */
export function memberFields(
  spec: TaskSpec | undefined,
  id: string,
): Pick<TaskView, 'values' | 'combinations' | 'carriedFrom'> {
  const values = spec && taskValues(spec, id);
  return {
    ...(values && { values }),
    ...(spec?.combinations && { combinations: spec.combinations }),
    ...(spec?.continues?.carried && { carriedFrom: spec.continues.id }),
  };
}

/**
 * A member that is retried gets an open object of its own, whose key shows neither its array nor its values. This takes
 * both from the run before. @param views sorted by ID and run
 */
export function withArraysOfRetries(views: readonly TaskView[]): TaskView[] {
  return views.map((view, at) => {
    const before = views[at - 1];
    if (view.array !== null || view.spec !== null || before?.id !== view.id) return view;
    return { ...view, array: before.array, ...(before.values && { values: before.values }) };
  });
}

/** No release writes a journal with this many lines. A submitter can, and each error costs time. */
const MAX_INVALID_LINES = 1_000;

/** Reads the records of a journal or the record of an unrecoverable task. Adds a problem for each invalid line. */
export function readJournal(body: string, problems: string[] = []): readonly TaskView[] {
  const views: TaskView[] = [];
  let invalidLines = 0;
  for (const line of body.split('\n')) {
    if (line.trim() === '') continue;
    const parsed = parseRecordLine(line);
    if (parsed.ok) views.push(endedView(parsed.value));
    else problems.push(parsed.error);
    if (!parsed.ok && ++invalidLines >= MAX_INVALID_LINES) break;
  }
  return views;
}

function stateOf(lease: Lease | null, ageMs = 0, leaseMs = 0): State {
  const state = classifyTask(lease === null ? undefined : { bytes: 0, ageMs, lease }, leaseMs);
  return state === 'silent' ? 'waiting' : state;
}

/** The node that runs the task or ran it last. */
export const nodeOf = ({ lease }: TaskView): string | null =>
  lease?.attempts.at(-1)?.instanceId ?? lease?.holder ?? null;

/** Null: the task has not ended, or its end time is unknown. */
export const endedMs = ({ state, lease }: TaskView): number | null =>
  isFinal(state) ? (lease?.attempts.at(-1)?.endedMs ?? null) : null;

/** Marks the runs that two submissions share. */
export function withReusedIds(views: readonly TaskView[]): readonly TaskView[] {
  const reused = reusedKeys(
    views.filter(({ state }) => isFinal(state)),
    views,
  );
  return views.map((view) => (reused.has(view.key) ? { ...view, isIdReused: true } : view));
}

/**
 * Selects the more recent of two views of the same run: a final view, then the view of the later holder, then `b`.
 */
export function moreRecent<T extends Evaluated>(a: T, b: T): T {
  if (isFinal(a.state) !== isFinal(b.state)) return isFinal(a.state) ? a : b;
  return (b.lease?.fencingToken ?? 0) >= (a.lease?.fencingToken ?? 0) ? b : a;
}

interface Evaluated {
  readonly state: State;
  readonly lease: { readonly fencingToken: number } | null;
}

/** Explains an overdue task. A node cannot report a pause for an outage of S3, so readers cannot tell the two cases apart. */
export const OVERDUE_TEXT =
  'Its node does not respond, so another node will run it. If no node can reach S3, the task is only paused.';
