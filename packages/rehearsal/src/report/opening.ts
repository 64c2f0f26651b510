/** Says what a rehearsal will do, and how long that takes. Pure. */

import { wrap } from '@synkti/client/terminal';
import { sumOf } from '@synkti/core/sum';
import { countText, several } from '@synkti/core/text/format';
import { estimateMs } from '../scenario/default-plans.ts';
import type { Action } from '../scenario/plan.ts';
import type { Settings } from '../settings.ts';
import { isHurried, isShortened } from '../timings.ts';

export function openingText(settings: Settings): string {
  const { nodes, stack, seed, timings, compares } = settings;
  const what = stack === null ? 'starts a cluster' : `deploys the stack ${stack.name}`;
  const steps = [
    nodes === 0 ? what : `${what} with ${countText(nodes, 'node')}`,
    ...workOf(settings),
    ...eventsOf(settings),
  ];
  const list = steps.length < 3 ? steps.join(' and ') : `${steps.slice(0, -1).join(', ')}, and ${steps.at(-1)}`;
  const notice =
    settings.sameResult?.hasFixedNotice === false
      ? 'the length of a notice follows that of its task'
      : `a notice lasts ${timings.noticeMs / 1_000} s instead of 120 s`;
  const sentences = [
    `On an AWS emulator on this machine, this rehearsal ${list}.`,
    compares ? 'Then it repeats the scenario with a cluster that does not react to notices.' : null,
    settings.sameResult === null ? durationText(settings) : SAME_RESULT,
    isHurried(timings)
      ? `Times are shortened, and ${notice}.`
      : isShortened(timings)
        ? 'An interruption has the times of AWS. Other waits are shortened.'
        : 'It uses the times of AWS.',
    `The seed is ${seed}.`,
  ];
  const slots = 'A slot is the place of one node. A replacement takes over its slot.';
  const notes = [
    ...(settings.tasks?.notes ?? []).map((note) => wrap(note, 80)),
    ...importedBucketNotes(stack?.importedBuckets ?? []),
  ];
  const paragraphs = [[...wrap(sentences.filter(Boolean).join(' '), 80), slots], ...notes];
  return paragraphs.map((lines) => `${lines.join('\n')}\n\n`).join('');
}

/** The rehearsal does not create these buckets, because a job that creates one itself would then fail. */
function importedBucketNotes(buckets: readonly string[]): string[][] {
  const [first] = buckets;
  if (first === undefined) return [];
  const text = `Note: your app imports ${several(buckets)} in dataBuckets, so the emulator lacks that data. To add some, run these commands after the export lines of --keep, or at the start of your job of --run:`;
  return [
    [
      ...wrap(text, 80),
      `  aws s3 mb s3://${first}`,
      `  aws s3 sync FOLDER s3://${first}/PREFIX`,
      'In a task file, name a local folder in "data" instead.',
    ],
  ];
}

const SAME_RESULT =
  'It does so up to five times: without saves, with saves, with a notice, with a crash, and once more if the results differ. Each run takes as long as your tasks, plus up to a minute.';

function workOf({ serves, llm, load, rate, tasks, job, stack }: Settings): string[] {
  const requests =
    llm === null
      ? `sends ${load === null ? '' : 'up to '}${countText(rate, 'request')} per second`
      : `streams ${countText(llm.streams, 'LLM response')} at a time`;
  return [
    ...(serves && (stack?.untested ?? []).length === 0 ? [requests] : []),
    ...(tasks === null ? [] : [`submits ${countText(tasks.count, 'task')}`]),
    ...(job === null ? [] : ['runs your job']),
  ];
}

function eventsOf({ scenario: { acts } }: Settings): string[] {
  const countOf = (...types: readonly Action['type'][]): number =>
    sumOf(acts, ({ act }) => (types.includes(act.type) ? ('slots' in act ? act.slots.length : 1) : 0));
  const [interrupted, atRisk, failing] = [countOf('interrupt', 'race'), countOf('rebalance'), countOf('kill')];
  const hung = acts.some(({ act }) => act.type === 'kill-agent');
  const named: readonly Action['type'][] = [
    'interrupt',
    'race',
    'kill',
    'rebalance',
    'deploy',
    'capacity',
    'heal',
    'kill-agent',
  ];
  const others = acts.filter(({ act }) => !named.includes(act.type)).length;
  const steps = [
    ...(countOf('deploy') === 0 ? [] : ['deploys your app over its former version']),
    ...(countOf('capacity') === 0 ? [] : ['replays recorded Spot capacity']),
    ...(interrupted === 0 ? [] : [`interrupts ${countText(interrupted, 'node')}`]),
    ...(atRisk === 0 ? [] : [`sends ${countText(atRisk, 'rebalance recommendation')}`]),
    ...(failing === 0 ? [] : [`lets ${countText(failing, 'node')} fail`]),
    ...(hung ? ['suspends an agent, so that the fallback functions must act'] : []),
  ];
  return others === 0 ? steps : [...steps, `plays ${countText(others, steps.length === 0 ? 'event' : 'other event')}`];
}

/** Typical durations on an idle machine. */
const DEPLOY_MS = 10_000;
const RECOVER_MS = 5_000;
const DELETE_MS = 25_000;
const REAL_DELETE_MS = 120_000;
const UPDATE_PER_NODE_MS = 15_000;

function durationText({ scenario, timings, tasks, nodes, stack, ui, job, compares }: Settings): string {
  if (ui) return 'It runs until you end it on the live page.';
  const { acts, lengthMs } = scenario;
  const bootMs = timings.launchDelayMs + timings.deregistrationLagMs;
  const deployments = acts.filter(({ act }) => act.type === 'deploy' || act.type === 'update').length;
  const updateMs = (deployments + Number(stack?.upgrade?.rollsBack === true)) * nodes * (UPDATE_PER_NODE_MS + bootMs);
  const playMs = Math.max(
    lengthMs,
    updateMs,
    acts.length === 0 ? 0 : (acts.at(-1)?.atMs ?? 0) + timings.noticeMs,
    tasks === null ? 0 : estimateMs(tasks.count, tasks.perNode * nodes, tasks.lengthMs, tasks.chainMs),
  );
  const deleteMs = timings.waitScale < 1 ? DELETE_MS : REAL_DELETE_MS;
  const totalMs = (DEPLOY_MS + bootMs + playMs + RECOVER_MS) * (compares ? 2 : 1) + (stack === null ? 0 : deleteMs);
  const time = totalMs < 115_000 ? `${10 * Math.ceil(totalMs / 10_000)} s` : `${Math.round(totalMs / 60_000)} minutes`;
  const isOpen = job !== null ? ', or longer if your job does' : tasks?.isOwn ? ', or longer if your tasks do' : '';
  return `It takes about ${time}${isOpen}.`;
}
