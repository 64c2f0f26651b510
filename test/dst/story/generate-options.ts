/** The options of the spec that most clusters leave alone. ../options.test.ts fails if no seed sets one that a decision reads. */
import { Dice, words } from './dice.ts';
import type { Shape } from './generate.ts';

export function optionsLine(seed: number, shape: Shape): string {
  const { scale, hasTasks, hasWeb, hasSchedule, hasReplicas, hasCriu } = shape;
  /** Each option has its own dice, so a new one leaves the others as they are. */
  const option = (probability: number, ...choices: readonly [string, ...string[]]): string | false => {
    const dice = new Dice(seed, choices[0]);
    return dice.chance(probability) && dice.pick(...choices);
  };
  return words(
    'cluster',
    option(0.15, 'base=1', 'base=1', 'base=2'),
    option(0.05, 'on-demand-after=0'),
    option(0.08, 'unbalanced'),
    option(0.06, 'no-repair'),
    option(0.08, 'trial=20s', 'trial=3m', 'trial=12m'),
    option(0.2, 'dashboard'),
    option(0.06, 'turns=off'),
    hasWeb && option(0.15, 'health=command', 'health=none', 'health=none'),
    hasWeb && option(0.2, 'deregistration=0s', 'deregistration=30s', 'deregistration=5m'),
    hasWeb && option(0.15, 'long-requests'),
    !hasTasks && option(0.1, 'consumer'),
    hasReplicas && option(0.3, 'replica-gpu-memory=300', 'replica-gpu-memory=600'),
    scale !== 'never' && option(0.15, 'scale-out=0s', 'scale-out=1m'),
    scale === 'load' && option(0.5, 'metric=requests', 'metric=cpu', 'metric=gpu', 'metric=cpu'),
    scale === 'load' && option(0.2, 'overprovision=1', 'overprovision=3'),
    // Stories start at midnight on a Thursday, which is one o'clock in Berlin.
    hasSchedule && option(0.3, 'days=4', 'days=3,4 time-zone=Europe/London', 'time-zone=Europe/Berlin start=23h'),
    hasTasks && option(0.15, 'task-wait=0s', 'task-wait=2m', 'task-wait=20m'),
    hasTasks && option(0.1, 'admission=evacuate'),
    hasTasks && option(0.05, 'lease=20s', 'lease=3m'),
    hasTasks && shape.types === 'two' && option(0.2, 'task-memory=4096'),
    hasCriu && option(0.3, 'cpu-wait=0s', 'cpu-wait=1m'),
  );
}
