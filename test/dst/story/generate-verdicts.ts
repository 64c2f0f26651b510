/**
 * One release to a service with the default settings, whose right verdict the story knows: a bad release fails and leaves, and
 * a good one succeeds. The releases meet quiet services, incidents, crashes, starts from zero, and full quotas.
 */
import { MINUTE_MS } from '@synkti/core/units';
import { runs } from '../checks/deployments.ts';
import type { World } from '../world/world.ts';
import { Dice, words } from './dice.ts';
import { type PlayOptions, play, type Story, StoryFailure } from './play.ts';
import { timeText } from './words.ts';

const OUTCOMES = [
  'right: a bad release has failed and left',
  'right: a good release has succeeded',
  'WRONG: a bad release has succeeded',
  'WRONG: a bad release has failed, but still serves',
  'WRONG: a good release has failed',
  'none: a check has ended the story before the verdict',
] as const;
export type Outcome = (typeof OUTCOMES)[number];

const DEPLOYED_MS = 20 * MINUTE_MS;

function releaseStory(seed: number): { readonly story: Story; readonly isBad: boolean } {
  const dice = new Dice(seed, 'verdicts');
  const at = (least: number, most: number): string => timeText(DEPLOYED_MS + dice.ms(least, most));
  const nodes = dice.pick(1, 2, 2, 3, 4, 6);
  const traffic = dice.pick(3, 15, 60, 300, 300, 1_200);
  const situation = dice.pick('calm', 'calm', 'incident', 'incident', 'ended', 'zero', 'quota', 'rejected', 'upgrade');
  const isBad = dice.chance(0.5);
  const percent = situation === 'quota' ? 100 : dice.pick(10, 20, 50, 100);
  // A release that fails 30% passes by the manual if that improves on an incident, or if few requests show it.
  const isMildBad = traffic >= 60 && (percent <= 20 || !['incident', 'ended', 'quota'].includes(situation));
  const flaw = isBad ? dice.pick('fails', 'drops', isMildBad ? 'errors' : 'fails') : 'good';
  const earlier = {
    calm: [],
    incident: [`${at(-600, -5)} incident percent=${percent}`],
    ended: [`${at(-600, -360)} incident percent=${percent} for=${dice.pick('4m', '5m50s')}`],
    zero: [`${at(-600, -200)} scale nodes=0 by-hand`],
    quota: [`5m quota spot=${2 * nodes} on-demand=0`, `${at(-600, -300)} incident percent=${percent}`],
    rejected: [`${at(-900, -840)} deploy web=fails`],
    upgrade: [],
  }[situation];
  const fault = situation !== 'quota' && dice.chance(0.4) && dice.pick('crash', 'interrupt', 'sicken');
  const lines = [
    words(`cluster nodes=${nodes} traffic=${traffic}`, situation === 'upgrade' && 'defaults=off'),
    `aws seed=${seed} boot=${dice.pick('16s', '45s', '75s')} metrics-delay=${dice.pick('1m', '2m', '3m', '3m')}`,
    ...earlier,
    words(`${at(0, 59)} deploy web=${flaw}`, situation === 'upgrade' && 'add-defaults'),
    ...(fault ? [`${at(180, 1_200)} ${fault}`] : []),
  ];
  return { story: { title: `release ${seed}`, lines }, isBad };
}

/** The outcome also counts if a check fails. */
export async function playRelease(seed: number, options: PlayOptions = {}) {
  const { story, isBad } = releaseStory(seed);
  const worlds: World[] = [];
  let failure: StoryFailure | undefined;
  try {
    await play(story, { ...options, prepare: (world) => worlds.push(world) });
  } catch (error) {
    if (!(error instanceof StoryFailure)) throw error;
    failure = error;
  }
  const world = worlds[0] as World;
  return { story, world, failure, outcome: outcomeOf(world, isBad, failure === undefined) };
}

function outcomeOf({ stack, live, releaseRecord }: World, isBad: boolean, hasEnded: boolean): Outcome {
  const deployment = stack.history.findLast(({ isRollback, startedMs }) => !isRollback && startedMs >= DEPLOYED_MS);
  // A check can end the story between a failure and the deployment's response.
  const status =
    deployment?.response?.status ??
    (releaseRecord?.rollout?.result === 'failed' && !releaseRecord.rollout.isPast ? 'FAILED' : null);
  if (deployment === undefined || status === null) return OUTCOMES[5];
  if (status === 'SUCCESS') return isBad ? OUTCOMES[2] : OUTCOMES[1];
  if (!isBad) return OUTCOMES[4];
  return hasEnded && live.some((node) => runs(node, deployment.spec)) ? OUTCOMES[3] : OUTCOMES[0];
}

export const tallyText = (outcomes: readonly Outcome[]): string =>
  OUTCOMES.map((kind) => `${String(outcomes.filter((one) => one === kind).length).padStart(6)}  ${kind}`).join('\n');
