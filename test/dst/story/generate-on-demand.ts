/** Gives tasks deadlines and the flags for On-Demand. It has its own dice, so all other seeds stay as they are. */
import { MINUTE_MS } from '@synkti/core/units';
import { Dice, words } from './dice.ts';
import type { Shape } from './generate.ts';
import { timeIn, timeText } from './words.ts';

/** Adds the options to some submissions of a storm, if its cluster accepts them. */
export function withOnDemand(seed: number, { hasTasks, scale }: Shape, lines: string[]): string[] {
  const dice = new Dice(seed, 'on-demand');
  if (!hasTasks || !dice.chance(0.4)) return lines;
  const settings = lines.filter((line) => line.startsWith('cluster')).join(' ');
  const keepsBase = / base=[1-9]/.test(settings) && !lines.some((line) => line.includes(' deploy base='));
  const acceptsFlags = keepsBase || (scale === 'tasks' && !settings.includes('spot-only'));
  return lines.map((line) => {
    const work = / submit .*work=(\S+)/.exec(line)?.[1];
    if (work === undefined || dice.chance(0.4)) return line;
    if (acceptsFlags && dice.chance(0.7))
      return words(line, dice.pick('on-demand', 'on-demand-after=1', 'on-demand-after=2'));
    const deadlineMs = timeIn(work) + dice.pick(1, 5, 30, 600) * MINUTE_MS;
    return words(line.replace(/ expected=\S+/, ''), `expected=${work} deadline=${timeText(deadlineMs)}`);
  });
}
