/** Shows the sums of an array. */
import { unchangedIn } from '../../../aws/tasks/output.js';
import { STATES, type State, type TaskView } from '../../../aws/tasks/view.js';
import type { Attempt, TaskSpec } from '../../../core/tasks/queue/task.js';
import { totalUsage } from '../../../core/tasks/usage.js';
import type { WaitReason } from '../../../core/tasks/waiting.js';
import { countText } from '../../../core/text/format.js';
import type { Cost } from '../../client/tasks/cost.js';
import type { Colors } from '../flags.js';
import {
  costText,
  type Fact,
  factLines,
  needsFacts,
  type ShowOptions,
  unchangedFacts,
  usageFacts,
  waitFacts,
} from './show.js';

export interface ShownArray {
  readonly id: string;
  /** The last run of each task. */
  readonly tasks: readonly TaskView[];
  /** The executions of all runs, because a run that was retried has cost money too. */
  readonly attempts: readonly Attempt[];
  /** The spec of one of the tasks, or null if it was deleted in the meantime. */
  readonly spec: TaskSpec | null;
  readonly cost: Cost;
  /** Why the first of its waiting tasks waits, or null if none does. */
  readonly waiting: WaitReason | null;
  readonly nowMs: number;
}

const countsOf = (tasks: readonly TaskView[]): [State, number][] =>
  STATES.map((state) => [state, tasks.filter((task) => task.state === state).length]);

export function arrayText(array: ShownArray, colors: Colors, options: ShowOptions = {}): string {
  const { id, tasks, attempts, spec, cost, waiting, nowMs } = array;
  const states = countsOf(tasks).flatMap(([state, count]) => (count === 0 ? [] : `${count} ${state}`));
  const facts: Fact[] = [
    ['State', states.join(', ')],
    ...waitFacts(waiting),
    ...(spec === null ? [] : needsFacts(spec)),
    ...usageFacts(attempts, spec, nowMs),
    ...unchangedFacts(unchangedIn(tasks)),
  ];
  if (attempts.length > 0) facts.push(['Cost', costText(cost)]);
  facts.push(['One task', `synkti tasks show ${tasks[0]?.id}`]);
  const head = colors.bold(`${id}, an array of ${countText(tasks.length, 'task')}`);
  return `${[head, ...factLines(facts, options)].join('\n')}\n`;
}

export const arrayJson = ({ id, tasks, attempts, cost, waiting, nowMs }: ShownArray): object => ({
  array: id,
  states: Object.fromEntries(countsOf(tasks)),
  costUsd: cost.usd,
  costWithout: cost.without,
  usage: totalUsage(attempts, nowMs),
  unchangedOutput: unchangedIn(tasks) ?? null,
  waiting,
});
