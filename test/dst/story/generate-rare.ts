/** Faults and shapes that only a few seeds get. They have their own dice, so a new one leaves all other seeds as they are. */
import { MINUTE_MS } from '@synkti/core/units';
import { Dice, words } from './dice.ts';
import type { Shape } from './generate.ts';
import { outageLines } from './generate-outages.ts';
import { rolloutLines } from './generate-rollouts.ts';
import { surgeLines } from './generate-surge.ts';
import { timeText } from './words.ts';

/** Returns whole lines. The words of a `cluster` line replace those of the seed's first one. */
export function rareLines(seed: number, shape: Shape): string[] {
  const { scale, hasTasks, hasWeb, hasSchedule, types, stormMs } = shape;
  const sometimes = (
    name: string,
    probability: number,
    lines: (dice: Dice, at: () => string) => string[],
  ): string[] => {
    const dice = new Dice(seed, name);
    return dice.chance(probability) ? lines(dice, () => timeText(dice.ms(20, stormMs / 1_000))) : [];
  };
  const isPlainService = scale === 'never' && !hasTasks;
  const followsTasks = scale === 'tasks' && !hasWeb && !hasSchedule;
  return [
    ...surgeLines(seed, shape),
    ...rolloutLines(seed, shape),
    ...outageLines(seed, shape),
    ...sometimes('delete-records', 0.02, (_, at) => [`${at()} delete-records`]),
    ...sometimes('delete-spec', 0.015, (dice, at) => [`${at()} delete-spec for=${timeText(dice.ms(1, 300))}`]),
    // The time service corrects a clock that is far off.
    ...sometimes('skew', 0.02, (dice, at) => [
      `${at()} skew ${dice.pick('by=500ms', 'by=30s', `by=${dice.pick('5m', '9h')} for=${timeText(dice.ms(1, 600))}`)}`,
    ]),
    // Stop requests hit agents in every phase.
    ...sometimes('stops', 0.015, (dice, at) =>
      Array.from({ length: dice.integer(2, 6) }, () =>
        words(at(), dice.chance(0.7) ? `when draining +${timeText(dice.ms(0, 20))} drain it` : 'drain'),
      ),
    ),
    // Rehearsals use these timings. Their minutes cost several times as much.
    ...sometimes('local', scale === 'never' && stormMs <= 3 * MINUTE_MS ? 0.15 : 0, (dice) => [
      words(
        'cluster preset=local',
        dice.chance(0.5) && 'pace=50',
        hasTasks ? `lease=${dice.pick(3, 5, 9)}s` : 'timeouts=short',
      ),
    ]),
    ...sometimes('harsh task', hasTasks ? 0.03 : 0, (dice, at) => [
      `${at()} submit id=harsh cpus=1 ${dice.pick('deadly', 'work=4m checkpoint=20s stop-timeout=0s')}`,
    ]),
    // A failed release stays until someone deploys again, and the cluster must go on meanwhile.
    ...sometimes('after a failed release', hasWeb && !hasTasks ? 0.08 : 0, (dice) => [
      `${timeText(stormMs)} deploy web=exits`,
      ...dice.pick<string[]>(
        [`${timeText(stormMs + 9 * MINUTE_MS)} shortage spot for=2m`],
        [`${timeText(stormMs + 7 * MINUTE_MS)} rollback`],
        [],
      ),
      `${timeText(stormMs + 10 * MINUTE_MS)} ${dice.pick('interrupt', 'drain', 'crash')}`,
    ]),
    ...sometimes('sick cluster', isPlainService ? 0.12 : 0, (dice, at) => [
      words('cluster', `nodes=${dice.pick(2, 2, 3)}`, dice.chance(0.3) && 'no-repair'),
      `${at()} sicken ${dice.pick('all', 'all disk', 'count=2', 'slot=1')}`,
    ]),
    // The version has proved itself by then, and no other fault hides that new nodes would work.
    ...sometimes('late full disks', isPlainService ? 0.15 : 0, () => [
      'cluster nodes=2',
      `${timeText(stormMs + 3 * MINUTE_MS)} sicken disk all`,
    ]),
    // The replacement is On-Demand, and Spot capacity comes back.
    ...sometimes('return to Spot', isPlainService ? 0.08 : 0, () => [
      `${timeText(stormMs)} shortage spot for=4m`,
      `${timeText(stormMs + 1_000)} interrupt spot`,
    ]),
    // A short shortage leaves the zones uneven.
    ...sometimes('uneven zones', isPlainService ? 0.05 : 0, (dice) => [
      `cluster nodes=${dice.pick(3, 4)}`,
      `${timeText(stormMs)} shortage zone=a for=3m`,
      `${timeText(stormMs + 1_000)} ${dice.pick('interrupt', 'drain')} zone=a all`,
    ]),
    // The safety check holds this scale-in back.
    ...sometimes('unsafe scale-in', isPlainService ? 0.15 : 0, (dice) => [
      'cluster nodes=2',
      `${timeText(stormMs)} ${dice.pick('sicken slot=0', 'pause expires for=6m')}`,
      `${timeText(stormMs + 2 * MINUTE_MS)} scale nodes=1`,
    ]),
    ...sometimes('base in a scale-in', scale === 'load' && !hasSchedule ? 0.25 : 0, () => [
      'cluster base=1 nodes=2',
      `${timeText(stormMs + 1_000)} load requests=5`,
    ]),
    // A long task meets a change that wants its node.
    ...sometimes('long task', hasTasks ? 0.05 : 0, (dice, at) => [
      `cluster task-wait=${dice.pick('2m', '5m')}`,
      '1s submit id=long cpus=1 work=90m abrupt',
      `${at()} deploy tasks=good`,
    ]),
    ...sometimes('update', 0.03, (dice, at) => {
      const time = at();
      return [`${time} deploy image=good`, `${time} push`, `${time} ${dice.pick('update', 'update again')}`];
    }),
    ...sometimes('expiring pause', 0.03, (dice, at) => [`${at()} pause expires for=${timeText(dice.ms(1, 600))}`]),
    ...sometimes('one node', followsTasks ? 0.03 : 0, () => ['cluster max=1']),
    ...sometimes('tutorial', followsTasks && types === 'mixed' ? 0.05 : 0, (dice) => [
      'cluster min=0 max=20 vcpus=128 tasks=32',
      '0s quota new-account',
      words(
        `1s submit id=small count=${dice.pick(24, 64)} cpus=1 memory=1GiB work=${dice.pick('10s', '1m')}`,
        dice.chance(0.3) && 'singles',
      ),
    ]),
  ];
}
