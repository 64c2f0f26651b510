/** Shows the sums of an array, and its failed tasks. */

import { carriedNote } from '@synkti/aws/tasks/input-notes';
import { unchangedIn } from '@synkti/aws/tasks/output';
import { STATES, type State, type TaskView } from '@synkti/aws/tasks/view';
import type { WaitReason } from '@synkti/client/view';
import { valuesText } from '@synkti/core/tasks/queue/arrays/each';
import { withoutContinuation } from '@synkti/core/tasks/queue/continuation/continuation';
import { excerptOf } from '@synkti/core/tasks/queue/reports/excerpt';
import type { Attempt, TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import {
  arrayOnDemandLines,
  arrayOnDemandReport,
  type Cost,
  failureCause,
  idleWarnings,
  readableLog,
  totalUsage,
} from '@synkti/jobs/reports';
import type { Labels } from '@synkti/jobs/submit';
import type { Colors } from '../flags.ts';
import { byIndex } from './list.ts';
import {
  costText,
  type Fact,
  factLines,
  labelFacts,
  needsFacts,
  onDemandFacts,
  type ShowOptions,
  unchangedFacts,
  usageFacts,
  waitFacts,
} from './show.ts';

export interface ShownArray {
  readonly id: string;
  /** The last run of each task. */
  readonly tasks: readonly TaskView[];
  /** The executions of all runs, because a run that was retried has cost money too. */
  readonly attempts: readonly Attempt[];
  /** The spec of one of the tasks, or null if it was deleted in the meantime. */
  readonly spec: TaskSpec | null;
  readonly labels?: readonly Labels[];
  readonly notes?: readonly string[];
  readonly cost: Cost;
  /** Why the first of its waiting tasks waits, or null if none does. */
  readonly waiting: WaitReason | null;
  readonly nowMs: number;
}

const countsOf = (tasks: readonly TaskView[]): [State, number][] =>
  STATES.map((state) => [state, tasks.filter((task) => task.state === state).length]);

const MOST_FAILURES = 5;
const LAST_LINES = 3;

const failuresIn = (tasks: readonly TaskView[]) =>
  tasks
    .filter(({ state }) => state === 'failed')
    .sort(byIndex)
    .map(({ id, run, values, lease }) => ({
      id,
      run,
      values,
      exitCode: lease?.attempts.at(-1)?.exitCode ?? null,
      cause: failureCause(lease),
      lastLines: readableLog(excerptOf(lease))
        .split('\n')
        .filter((line) => line.trim() !== '')
        .slice(-LAST_LINES),
    }));

function failureLines(failure: ReturnType<typeof failuresIn>[number], colors: Colors, width: number): string[] {
  const { id, values, exitCode, cause, lastLines } = failure;
  const reason = cause ?? (exitCode === null ? null : `exit code ${exitCode}`);
  const head = `${id} has failed${reason === null ? '' : ` (${reason})`}`;
  const shortened = (line: string): string => (line.length > width ? `${line.slice(0, width - 3)}...` : line);
  return [
    '',
    `${colors.bold(head)}${values === undefined ? '' : ` with ${printable(valuesText(values))}`}`,
    ...lastLines.map((line) => shortened(`  ${line}`)),
  ];
}

export function arrayText(array: ShownArray, colors: Colors, options: ShowOptions = {}): string {
  const { id, tasks, attempts, spec, cost, waiting, nowMs } = array;
  const states = countsOf(tasks).flatMap(([state, count]) => (count === 0 ? [] : `${count} ${state}`));
  const facts: Fact[] = [
    ['State', states.join(', ')],
    ...waitFacts(waiting),
    ...idleWarnings(tasks, nowMs).map(({ text }): Fact => ['Warning', text]),
    ...labelFacts(array.labels ?? []),
    ...(spec === null ? [] : needsFacts(withoutContinuation(spec))),
    ...onDemandFacts(arrayOnDemandLines(spec && withoutContinuation(spec), attempts)),
    ...usageFacts(attempts, spec, nowMs),
    ...unchangedFacts(unchangedIn(tasks)),
  ];
  const carried = carriedNote(tasks);
  if (carried !== null) facts.push(['Old files', carried]);
  if (attempts.length > 0) facts.push(['Cost', costText(cost)]);
  facts.push(...(array.notes ?? []).map((note): Fact => ['Note', note]));
  const failures = failuresIn(tasks);
  if (tasks.some(({ values }) => values !== undefined)) facts.push(['Values', `synkti tasks list ${id}`]);
  facts.push(['One task', `synkti tasks show ${(failures[0] ?? tasks[0])?.id}`], ...(options.next ?? []));
  const head = colors.bold(`${id}, an array of ${countText(tasks.length, 'task')}`);
  const { width = 80, suggest = (text: string) => text } = options;
  const shown = failures.slice(0, MOST_FAILURES).flatMap((failure) => failureLines(failure, colors, width));
  if (failures.length > MOST_FAILURES) {
    const command = suggest(`  synkti tasks list ${id} --state failed --all`);
    shown.push('', `... and ${failures.length - MOST_FAILURES} more. To list all failed tasks:`, command);
  }
  return `${[head, ...factLines(facts, options), ...shown].join('\n')}\n`;
}

export const arrayJson = ({ id, tasks, attempts, spec, cost, waiting, nowMs }: ShownArray): object => ({
  array: id,
  states: Object.fromEntries(countsOf(tasks)),
  failed: failuresIn(tasks),
  idle: tasks.flatMap(({ id, run, idle }) => (idle === undefined ? [] : { id, run, ...idle })),
  carried: tasks.flatMap(({ id, carriedFrom }) => (carriedFrom === undefined ? [] : id)),
  costUsd: cost.usd,
  costWithout: cost.without,
  onDemand: arrayOnDemandReport(spec && withoutContinuation(spec), attempts),
  usage: totalUsage(attempts, nowMs),
  unchangedOutput: unchangedIn(tasks) ?? null,
  waiting,
});
