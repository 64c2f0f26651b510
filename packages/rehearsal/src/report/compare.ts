/** Compares a rehearsal with the same scenario in a cluster that does not react to notices. Pure. */

import { incidentsOf, seconds } from '@synkti/client/checks';
import { wrap } from '@synkti/client/terminal';
import { sumOf } from '@synkti/core/sum';
import { UserError } from '@synkti/core/text/user-error';
import type { RehearsalTimeline } from '../checks/checks.ts';
import { type Flags, firstGiven, optionOf } from '../flags.ts';
import type { Scenario } from '../scenario/plan.ts';
import { taskStories } from '../tasks/stories.ts';

/** What a run meant for the user's work. A value is absent if the rehearsal has no such work. */
export interface Outcome {
  readonly lostNodes: number;
  readonly requests?: { readonly sent: number; readonly failed: number };
  readonly tasks?: {
    readonly repeatedMs: number;
    /** Null: not all tasks ended in time. */
    readonly tookMs: number | null;
  };
  readonly job?: { readonly exitCode: number | null; readonly tookMs: number };
}

export interface Comparison {
  readonly reacting: Outcome;
  readonly ignoring: Outcome;
}

/** @throws UserError if a second run of the scenario would show nothing */
export function checkComparable(flags: Flags, { acts }: Scenario): void {
  const other = firstGiven(flags, ['keep', 'ui', 'noNotice']);
  if (other !== undefined) throw new UserError(`Cannot combine --compare and ${optionOf(other)}. Use one of them.`);
  if (acts.some(({ act }) => act.type === 'race' || ('announced' in act && act.announced))) return;
  throw new UserError('--compare needs an interruption with a notice. Add one, for example --interrupt 1@5s.');
}

export function outcomeOf(timeline: RehearsalTimeline): Outcome {
  const { traffic, tasks, job } = timeline;
  const tookMs = tasks?.allEndedMs == null ? null : tasks.allEndedMs - tasks.submittedMs;
  const repeatedMs = tasks === undefined ? 0 : sumOf(taskStories(tasks), ({ redoneMs }) => redoneMs);
  return {
    lostNodes: incidentsOf(timeline).length,
    ...(traffic === null ? {} : { requests: { sent: traffic.sent, failed: traffic.failed } }),
    ...(tasks === undefined ? {} : { tasks: { repeatedMs, tookMs } }),
    ...(job === undefined ? {} : { job: { exitCode: job.exitCode, tookMs: job.endedMs - job.startedMs } }),
  };
}

const ROWS: Readonly<Record<string, (outcome: Outcome) => string | undefined>> = {
  'Nodes lost': ({ lostNodes }) => String(lostNodes),
  'Failed requests': ({ requests }) => requests && `${requests.failed} of ${requests.sent}`,
  'Repeated work of tasks': ({ tasks }) => tasks && seconds(tasks.repeatedMs),
  'Time for all tasks': ({ tasks }) => tasks && (tasks.tookMs === null ? 'over the limit' : seconds(tasks.tookMs)),
  'Your job': ({ job }) => job && `${job.exitCode === 0 ? 'done' : 'failed'} after ${seconds(job.tookMs)}`,
};

const EXPLANATION =
  'The second cluster does not react to notices. It replaces a node after the loss. The checks apply only to the first.';

export function comparisonText({ reacting, ignoring }: Comparison): string {
  const row = (label: string, first: string, second: string): string =>
    `${label.padEnd(24)}${first.padStart(22)}${second.padStart(24)}`;
  const rows = Object.entries(ROWS).flatMap(([label, of]) => {
    const [first, second] = [of(reacting), of(ignoring)];
    return first === undefined || second === undefined ? [] : [row(label, first, second)];
  });
  return [row('The same scenario', 'With Synkti', 'Ignoring notices'), ...rows, ...wrap(EXPLANATION, 80)].join('\n');
}
