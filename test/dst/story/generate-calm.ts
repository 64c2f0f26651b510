/**
 * Stories in which one change meets a calm cluster. In a storm, other faults mostly excuse or undo what such a change does,
 * so that hundreds of seeds can pass without a test of its promise. The changes take turns, and their numbers are random.
 */
import { MINUTE_MS } from '@synkti/core/units';
import { Dice } from './dice.ts';
import type { Story } from './play.ts';
import { timeText } from './words.ts';

/** One seed in this many is calm. */
const PERIOD = 12;

/** @param at returns the time this many minutes after the change, which comes when the first version has settled */
type Change = (dice: Dice, at: (minutes?: number) => string) => string[];

const service = (dice: Dice): string => `cluster nodes=${dice.integer(2, 4)}`;

const CHANGES: readonly Change[] = [
  (dice, at) => [service(dice), `${at()} sicken disk all`],
  (dice, at) => [`cluster nodes=${dice.integer(6, 8)} surge=${dice.pick(25, 34)}`, `${at()} deploy web=good`],
  (dice, at) => [service(dice), 'cluster bake=8m', `${at(8)} deploy web=dies`],
  (dice, at) => [service(dice), 'cluster bake=4m alarms=errors', `${at(4)} deploy web=errors`],
  (dice, at) => [service(dice), 'cluster alarms=other', `${at()} alarm name=other`, `${at(1)} deploy web=good`],
  (_, at) => ['cluster nodes=2 bake=15m', `${at(15)} deploy web=good`, `${at(21)} sicken`],
  // The checks demand a renewal only for the nodes that are old enough at the last command.
  (dice, at) => [service(dice), `cluster age=${dice.integer(10, 20)}m`, `${at(20)} restart`],
  (dice, at) => [service(dice), `${at()} shortage spot for=4m`, `${at(0.1)} interrupt`],
  (_, at) => ['cluster nodes=2', `${at()} shortage for=8m`, `${at(0.1)} crash slot=0`, `${at(3)} scale nodes=1`],
  (dice, at) => [
    `cluster nodes=1 tasks=4 task-wait=${dice.pick('2m', '5m')}`,
    '1s submit id=long cpus=1 work=90m abrupt',
    `${at()} deploy tasks=good`,
  ],
];

/** Returns null for most seeds. */
export function calmStory(seed: number): Story | null {
  const change = seed % PERIOD === 1 ? CHANGES[Math.floor(seed / PERIOD) % CHANGES.length] : undefined;
  if (change === undefined) return null;
  const dice = new Dice(seed, 'calm');
  const startMs = dice.ms(240, 360);
  const lines = change(dice, (minutes = 0) => timeText(startMs + minutes * MINUTE_MS));
  return { title: `seed ${seed}`, lines: [`aws seed=${seed} boot=${dice.integer(1, 40)}s`, ...lines] };
}
