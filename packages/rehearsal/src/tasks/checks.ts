/** Checks for tasks. Pure. */

import { type Finding, seconds } from '@synkti/client/checks';
import { sumOf } from '@synkti/core/sum';
import { obstacleText } from '@synkti/core/tasks/gates/blockage';
import { countText } from '@synkti/core/text/format';
import type { TaskFacts } from './facts.ts';
import { type LeaseHistory, readLeaseHistory } from './lease-history.ts';
import { type TaskStory, taskStories } from './stories.ts';

export const TASK_CHECK_TEXT = {
  'tasks-once': 'Every task completes exactly once',
  'results-right': 'Every task has the correct result',
  'no-torn-checkpoint': 'No task resumes from an inconsistent checkpoint',
  'redone-bounded': 'Tasks repeat no more work than the checkpoint interval allows',
  'stale-holder': 'A node with an expired lease cannot change a task',
} as const;

export type TaskCheckId = keyof typeof TASK_CHECK_TEXT;

/**
 * Delay on a busy machine between the due time of a checkpoint and a lease that names it: the task saves, then the agent
 * uploads three files and writes the lease. The same limit applies until tasks of an expired lease are stopped.
 */
const SAVE_MS = 2_000;

export function taskFindings(facts: TaskFacts): Readonly<Record<TaskCheckId, Finding>> {
  const history = readLeaseHistory(facts);
  const stories = taskStories(facts, history);
  return {
    'tasks-once': doneOnce(facts, stories),
    'results-right': resultsRight(stories),
    // Only the example tasks verify the checkpoints that they receive.
    'no-torn-checkpoint': facts.own === undefined ? noTornCheckpoint(stories) : null,
    'redone-bounded': redoneBounded(stories),
    'stale-holder': staleHolder(facts, history),
  };
}

function doneOnce(facts: TaskFacts, stories: readonly TaskStory[]): Finding {
  if (stories.length === 0) return null;
  const because: string[] = [];
  const waited = seconds(facts.limitMs);
  const longer = facts.own === undefined ? '' : '. To wait longer, set "expected" in its line, or add --task-limit.';
  for (const { key, outcome, completions, result, exitCode } of stories) {
    if (completions > 1) because.push(`${key} completed ${completions} times`);
    const obstacle = facts.stuck?.get(key);
    if (obstacle !== undefined) because.push(`${key} did not start, because ${obstacleText(obstacle)}`);
    else if (outcome === 'lost') {
      const there = facts.openLeft.includes(key) || facts.leasesLeft.includes(key);
      if (completions === 1) because.push(`${key} completed, but its record is missing`);
      else because.push(there ? `${key} did not complete within ${waited}${longer}` : `${key} is missing from S3`);
    }
    // The failure of a user's task has a check of its own, which explains it.
    if ((outcome === 'failed' || outcome === 'canceled') && result !== 'unknown') {
      because.push(`${key} ${outcome}${exitCode === null ? '' : `, exit code ${exitCode}`}`);
    }
    if (outcome !== 'lost' && (facts.openLeft.includes(key) || facts.leasesLeft.includes(key))) {
      because.push(`${key} has ended but is still in the queue`);
    }
  }
  const known = new Set(stories.map(({ key }) => key));
  const strangers = facts.records.filter(({ task }) => !known.has(task)).length;
  const count = (which: TaskStory['outcome']): number => stories.filter(({ outcome }) => outcome === which).length;
  const others = (['failed', 'canceled'] as const).flatMap((which) =>
    count(which) === 0 ? [] : [`${count(which)} ${which}`],
  );
  const more = strangers === 0 ? [] : [`${countText(strangers, 'record')} of other tasks`];
  return { figure: [`${count('done')} of ${stories.length}`, ...others, ...more].join(', '), because };
}

function resultsRight(stories: readonly TaskStory[]): Finding {
  const known = stories.filter(({ result, outcome }) => result !== 'unknown' && outcome === 'done');
  if (known.length === 0) return null;
  const because = known
    .filter(({ result }) => result !== 'right')
    .map(({ key, result }) => `the result of ${key} is ${result}`);
  return { figure: `${known.length - because.length} of ${known.length}`, because };
}

function noTornCheckpoint(stories: readonly TaskStory[]): Finding {
  const resumed = sumOf(stories, ({ resumed }) => resumed);
  const torn = stories.filter(({ torn }) => torn > 0);
  if (resumed === 0 && torn.length === 0) return null;
  return {
    figure: `${countText(resumed, 'execution')} resumed, ${sumOf(torn, (one) => one.torn)} from an inconsistent checkpoint`,
    because: torn.map(({ key }) => `${key} received a checkpoint with files that do not match`),
  };
}

function redoneBounded(stories: readonly TaskStory[]): Finding {
  const cut = sumOf(stories, ({ cutShort }) => cutShort);
  const usefulMs = sumOf(stories, ({ lengthMs }) => lengthMs ?? 0);
  // Without a length or an interval, there is no limit to compare with.
  if (cut === 0 || usefulMs === 0 || stories.some(({ intervalMs }) => intervalMs === null)) return null;
  const redoneMs = sumOf(stories, (story) => story.redoneMs);
  const allowedMs = sumOf(stories, (story) => story.cutShort * ((story.intervalMs ?? 0) + SAVE_MS));
  const share = (ms: number): string => `${((100 * ms) / (usefulMs + redoneMs)).toFixed(2)}%`;
  const because =
    redoneMs <= allowedMs
      ? []
      : [
          `${seconds(redoneMs)} repeated after ${countText(cut, 'ended execution')}, but the limit is ${seconds(allowedMs)}`,
        ];
  return {
    figure: `${share(redoneMs)} of ${seconds(usefulMs + redoneMs)} (limit ${share(allowedMs)} for ${countText(cut, 'ended execution')})`,
    because,
  };
}

function staleHolder(facts: TaskFacts, history: LeaseHistory): Finding {
  const { faults, takeovers } = history;
  if (takeovers.length === 0 && faults.length === 0) return null;
  const back = takeovers.filter(({ atMs, from }) =>
    facts.pauses.some(
      ({ instanceId, fromMs, toMs }) =>
        instanceId === from &&
        fromMs <= atMs &&
        toMs !== null &&
        toMs <= (facts.allEndedMs ?? Number.POSITIVE_INFINITY),
    ),
  );
  const refused = facts.refusals.filter(({ by, atMs }) =>
    facts.pauses.some(({ instanceId, toMs }) => instanceId === by && toMs !== null && toMs <= atMs),
  ).length;
  const figure = `${countText(takeovers.length, 'task')} moved after a lease expired, ${back.length} from resumed nodes (${refused} of their writes rejected)`;
  return { figure, because: faults };
}
