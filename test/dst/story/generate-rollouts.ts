/** Bake times and alarms, beside whatever else a seed has. They have their own dice, like the lines of generate-rare.ts. */
import { MINUTE_MS } from '@synkti/core/units';
import { Dice, words } from './dice.ts';
import type { Shape } from './generate.ts';
import { timeText } from './words.ts';

export function rolloutLines(seed: number, { hasWeb, hasTasks, stormMs }: Shape): string[] {
  const dice = new Dice(seed, 'rollouts');
  if (!dice.chance(hasWeb ? 0.25 : 0.08)) return [];
  const flaw = hasWeb ? dice.pick('good', 'good', 'good', 'errors', 'dies', 'dies', 'crashes') : 'good';
  const bake = flaw === 'dies' || flaw === 'crashes' ? '8m' : dice.pick('', '1m', '4m');
  const hasAlarms = bake === '' || flaw === 'errors' || dice.chance(0.6);
  // The release meets the seed's faults, or comes after them, when the first version has been accepted.
  const atMs = dice.chance(0.5) ? dice.ms(100, stormMs / 1_000 + 100) : stormMs + 2 * MINUTE_MS;
  const near = (least: number, most: number): string => timeText(Math.max(0, atMs + dice.ms(least, most)));
  const alarm = (): string => words('alarm name=other', dice.chance(0.6) && `for=${timeText(dice.ms(30, 400))}`);
  const fault = dice.pick(
    hasWeb ? 'sicken' : 'restart',
    'interrupt',
    'crash',
    'shortage for=5m',
    'outage of=cloudwatch for=4m',
  );
  return [
    words('cluster', bake !== '' && `bake=${bake}`, hasAlarms && `alarms=errors,other${dice.pick('', '', ',missing')}`),
    // A short wait keeps a rollout that cannot finish from costing hours.
    `aws stages=${hasTasks ? 2 : dice.pick(2, 3)}`,
    `${timeText(atMs)} deploy ${hasWeb ? 'web' : 'tasks'}=${flaw}`,
    ...(hasAlarms && dice.chance(0.3) ? [`${near(-90, -1)} ${alarm()}`] : []),
    ...(hasAlarms && dice.chance(0.3) ? [`${near(1, 600)} ${alarm()}`] : []),
    ...(dice.chance(0.5) ? [`${near(60, 600)} ${fault}`] : []),
  ];
}
