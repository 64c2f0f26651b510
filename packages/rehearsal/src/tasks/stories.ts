import { sumOf } from '@synkti/core/sum';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { printable } from '@synkti/core/text/printable';
import { resultIn } from '../programs/chain-rule.ts';
import type { Execution, SubmittedTask, TaskFacts } from './facts.ts';
import { type LeaseHistory, readLeaseHistory } from './lease-history.ts';
import { executionsOf, isEmpty } from './own/executions.ts';

/** The history of one task, from the facts. */
export interface TaskStory {
  readonly key: string;
  readonly lengthMs: number | null;
  /** `lost`: there is no record of its end. */
  readonly outcome: 'done' | 'failed' | 'canceled' | 'lost';
  /** Number of completions: distinct final writes and distinct records. */
  readonly completions: number;
  /** `unknown`: only the task knows its correct result. */
  readonly result: 'right' | 'wrong' | 'missing' | 'unknown';
  /** Number of executions in the lease. */
  readonly attempts: number;
  /** Instances that ran it, in order. */
  readonly nodes: readonly string[];
  /** Number of executions that the task did not end itself. */
  readonly interruptions: number;
  readonly handedOver: number;
  /** Number of executions that resumed from a checkpoint. */
  readonly resumed: number;
  /** The steps of each execution of an example task: those that it found done, and those that it left done. */
  readonly steps: readonly Pick<Execution, 'from' | 'to'>[];
  readonly torn: number;
  /** Run time that was repeated. */
  readonly redoneMs: number;
  /** Number of executions whose work another one may repeat: all except the one that completed the task. */
  readonly cutShort: number;
  readonly intervalMs: number | null;
  /** Exit code in its final record. */
  readonly exitCode: number | null;
  /** Last output line of an unfinished task, shortened. */
  readonly lastLine: string | null;
}

export function taskStories(facts: TaskFacts, history: LeaseHistory = readLeaseHistory(facts)): TaskStory[] {
  const executions = byTask(facts.executions);
  const records = byTask(facts.records);
  const stories = facts.tasks.map((task) =>
    storyOf(
      task,
      (records.get(task.key) ?? []).map(({ lease }) => lease),
      executions.get(task.key) ?? [],
      history,
    ),
  );
  if (facts.own === undefined) return stories;
  // The user's tasks record no steps, so the restored checkpoints count.
  const { tasks, notices } = facts.own;
  const resumed = new Map(
    tasks.map((task) => [task.key, executionsOf(task, notices).filter(({ restored }) => !isEmpty(restored)).length]),
  );
  return stories.map((story) => ({ ...story, resumed: resumed.get(story.key) ?? 0 }));
}

function byTask<T extends { readonly task: string }>(all: readonly T[]): Map<string, T[]> {
  const groups = new Map<string, T[]>();
  for (const one of all) {
    const group = groups.get(one.task);
    if (group === undefined) groups.set(one.task, [one]);
    else group.push(one);
  }
  return groups;
}

function storyOf(
  task: SubmittedTask,
  records: readonly Lease[],
  executions: readonly Execution[],
  history: LeaseHistory,
): TaskStory {
  const done = new Set<string>();
  for (const { fencingToken, nonce } of history.completions.get(task.key) ?? []) done.add(`${fencingToken} ${nonce}`);
  for (const { state, fencingToken, nonce } of records) if (state === 'done') done.add(`${fencingToken} ${nonce}`);
  const last = records.find(({ state }) => state === 'done') ?? records[0] ?? null;
  const attempts = last?.attempts ?? [];
  const outcome = last === null || last.state === 'held' || last.state === 'free' ? 'lost' : last.state;
  return {
    key: task.key,
    lengthMs: task.lengthMs,
    outcome,
    completions: done.size,
    result: resultOf(task, outcome === 'done' ? (last?.tail ?? '') : ''),
    attempts: attempts.length,
    nodes: attempts.map(({ instanceId }) => instanceId),
    interruptions: attempts.filter(({ end }) => end === 'interrupted' || end === 'handed-off' || end === 'lost').length,
    handedOver: attempts.filter(({ end }) => end === 'handed-off').length,
    resumed: executions.filter(({ from }) => from > 0).length,
    steps: executions.map(({ from, to }) => ({ from, to })),
    torn: executions.filter(({ state }) => state === 'torn').length,
    redoneMs: redoneOf(task, executions, last),
    cutShort:
      executions.length > 0
        ? // A node that resumes or fails can complete the steps of a task that another node then completes again.
          executions.length - (executions.some(({ state }) => state === 'done') ? 1 : 0)
        : Math.max(0, attempts.length - 1),
    intervalMs: task.intervalMs,
    exitCode: attempts.at(-1)?.exitCode ?? null,
    lastLine: outcome === 'done' ? null : lastLine(excerptOf(last)),
  };
}

/** This fits the messages with which a node fails a task. */
const LINE_LENGTH = 500;

export function lastLine(tail: string): string | null {
  const line = tail.trimEnd().split('\n').at(-1)?.trim() ?? '';
  return line === '' ? null : printable(line.length > LINE_LENGTH ? `${line.slice(0, LINE_LENGTH)}...` : line);
}

function resultOf({ result }: SubmittedTask, tail: string): TaskStory['result'] {
  if (result === null) return 'unknown';
  const found = resultIn(tail);
  if (found === null) return 'missing';
  return found === result ? 'right' : 'wrong';
}

/** Uses the records of the executions if they exist, and the lease otherwise. */
function redoneOf(task: SubmittedTask, executions: readonly Execution[], last: Lease | null): number {
  if (task.steps === null || task.lengthMs === null) {
    return sumOf(last?.attempts ?? [], ({ redoneMs }) => redoneMs);
  }
  const steps = sumOf(executions, ({ from, to }) => Math.max(0, to - from));
  return (Math.max(0, steps - task.steps) * task.lengthMs) / Math.max(1, task.steps);
}
