/** Sets `maxSurgePercent` beside all other features. Some of these seeds also get a change that replaces nodes in batches. */
import { MINUTE_MS } from '@synkti/core/units';
import { Dice } from './dice.ts';
import type { Shape } from './generate.ts';
import { timeText } from './words.ts';

const CALM_MS = 4 * MINUTE_MS;

export function surgeLines(seed: number, { scale, hasWeb, stormMs }: Shape): string[] {
  const dice = new Dice(seed, 'surge');
  if (!dice.chance(0.3)) return [];
  const surge = `cluster surge=${dice.pick(25, 34, 50, 50, 100)}`;
  if (dice.chance(0.5)) return [surge];
  // Most storms keep a batch from forming, so every other change comes afterwards.
  const startMs = dice.ms(60, stormMs / 1_000) + (new Dice(seed, 'calm surge').chance(0.5) ? stormMs + CALM_MS : 0);
  const later = (seconds: number): string => timeText(startMs + dice.ms(0, seconds));
  const deploy = `${timeText(startMs)} deploy ${dice.pick(hasWeb ? 'web' : 'tasks', 'template')}=good`;
  const change = dice.pick(
    [deploy],
    [deploy, `${later(400)} rollback`],
    [deploy, `${later(100)} quota spot=${dice.pick(12, 14, 16)} on-demand=${dice.pick(0, 32)} for=20m`],
    // The nodes that fall back to On-Demand return after half an hour.
    [`${timeText(startMs)} shortage spot for=5m`, `${timeText(startMs + 1_000)} interrupt count=4`, '45m wait'],
  );
  return [surge, ...(scale === 'never' ? [`cluster nodes=${dice.pick(4, 5, 6)}`] : []), ...change];
}
