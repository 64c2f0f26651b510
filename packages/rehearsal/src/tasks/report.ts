import { seconds } from '@synkti/client/checks';
import { wrap } from '@synkti/client/terminal';
import { sumOf } from '@synkti/core/sum';
import { countText } from '@synkti/core/text/format';
import type { TaskFacts } from './facts.ts';
import { readLeaseHistory } from './lease-history.ts';
import { ownExecutionsJson, ownTasksText } from './own/report.ts';
import { type TaskStory, taskStories } from './stories.ts';

/** Sums up results, interruptions, and costs of all tasks. */
function tasksSummary(facts: TaskFacts) {
  const history = readLeaseHistory(facts);
  const stories = taskStories(facts, history);
  const sum = (of: (story: TaskStory) => number): number => sumOf(stories, (story) => of(story));
  const { usd, onDemandUsd } = facts.cost;
  const usefulMs = sum(({ lengthMs }) => lengthMs ?? 0);
  const redoneMs = sum((story) => story.redoneMs);
  return {
    tasks: stories.length,
    done: stories.filter(({ outcome }) => outcome === 'done').length,
    failed: stories.filter(({ outcome }) => outcome === 'failed').length,
    canceled: stories.filter(({ outcome }) => outcome === 'canceled').length,
    lost: stories.filter(({ outcome }) => outcome === 'lost').length,
    attempts: sum(({ attempts }) => attempts),
    interrupted: stories.filter(({ interruptions }) => interruptions > 0).length,
    handedOver: history.handOvers,
    takenOver: history.takeovers.length,
    resumed: sum(({ resumed }) => resumed),
    usefulMs,
    redoneMs,
    redoneShare: usefulMs === 0 ? null : redoneMs / (usefulMs + redoneMs),
    tookMs: facts.allEndedMs === null ? null : facts.allEndedMs - facts.submittedMs,
    cost: { ...facts.cost, emulatedPrices: true, savedShare: onDemandUsd > 0 ? 1 - usd / onDemandUsd : null },
    faults: history.faults,
    stories,
  };
}

const MAX_SHOWN = 5;

/** Formats all tasks in a few lines. */
export function tasksText(facts: TaskFacts, verbose = true): string {
  const of = tasksSummary(facts);
  const ends = [
    `${of.done} of ${countText(of.tasks, 'task')} done`,
    ...(['failed', 'canceled', 'lost'] as const).flatMap((end) => (of[end] === 0 ? [] : [`${of[end]} ${end}`])),
  ];
  const took = of.tookMs === null ? `not all within ${seconds(facts.limitMs)}` : `in ${seconds(of.tookMs)}`;
  const { usd, onDemandUsd, instanceSeconds, savedShare } = of.cost;
  const saved =
    savedShare === null ? '' : `, ${Math.abs(Math.round(savedShare * 100))}% ${savedShare < 0 ? 'more' : 'less'}`;
  const most = of.stories
    .filter(({ interruptions }) => interruptions > 0)
    .sort((a, b) => b.attempts - a.attempts || (a.key < b.key ? -1 : 1))
    .slice(0, MAX_SHOWN);
  const resumed = `, resumed from a checkpoint ${times(of.resumed)}`;
  // Without an expected time, the length of a user's task is unknown.
  const computed = of.usefulMs === 0 ? '' : `computed: ${seconds(of.usefulMs)}, `;
  const redone = of.redoneShare === null ? '' : ` (${(100 * of.redoneShare).toFixed(2)}% of the total)`;
  return [
    `Tasks: ${ends.join(', ')}, ${took}`,
    `  executions: ${of.attempts}; interrupted tasks: ${of.interrupted} (handed off ${times(of.handedOver)}, ` +
      `claimed after an expired lease ${times(of.takenOver)}${resumed})`,
    `  ${computed}redone: ${seconds(of.redoneMs)}${redone}`,
    `  cost at emulated prices: $${usd.toFixed(4)} for ${countText(Math.round(instanceSeconds), 'instance second')}, on-demand $${onDemandUsd.toFixed(4)}${saved}`,
    ...(of.interrupted === 0 || !verbose
      ? []
      : [`  most often moved: ${most.map(({ key, nodes }) => `${key} (${nodes.length} nodes)`).join(', ')}`]),
    ...of.stories
      .filter(({ outcome }) => outcome === 'failed')
      .slice(0, MAX_SHOWN)
      .map(failedText),
  ]
    .flatMap((line) => {
      const indent = line.startsWith('  ') ? '  ' : '';
      return wrap(line.slice(indent.length), 80, indent);
    })
    .concat(facts.own === undefined ? [] : ownTasksText(facts.own, facts.leaseMs))
    .join('\n');
}

const times = (count: number): string => (count === 1 ? 'once' : `${count} times`);

const failedText = ({ key, exitCode, lastLine }: TaskStory): string =>
  `  failed: ${key}${exitCode === null ? '' : `, exit code ${exitCode}`}${lastLine === null ? '' : `: ${lastLine}`}`;

/** Formats the tasks for `--json`. */
export function tasksJson(facts: TaskFacts): object {
  const { stories, ...summary } = tasksSummary(facts);
  const executions = facts.own === undefined ? null : ownExecutionsJson(facts.own);
  const each = executions === null ? stories : stories.map((one) => ({ ...one, executions: executions.get(one.key) }));
  return { ...summary, pauses: facts.pauses, refusedWrites: facts.refusals.length, each };
}
