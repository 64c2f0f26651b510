/** Outages of S3 that meet running tasks. They follow the other lines of a seed, and have their own dice. */
import { MINUTE_MS } from '@synkti/core/units';
import { Dice, words } from './dice.ts';
import type { Shape } from './generate.ts';
import { timeText } from './words.ts';

export function outageLines(seed: number, { hasTasks, stormMs }: Shape): string[] {
  const dice = new Dice(seed, 'outages of S3');
  if (!hasTasks || !dice.chance(0.6)) return [];
  const startMs = stormMs + 3 * MINUTE_MS + dice.ms(0, 20);
  const shortMs = [dice.ms(40, 130), dice.ms(130, 600), dice.ms(130, 600)];
  const longMs = dice.ms(720, 1_000);
  // Other faults often end a program before the limit of its wait for S3, so long outages must be frequent.
  const forMs = dice.pick(...shortMs, longMs, longMs);
  const lasting = `for=${timeText(forMs)}`;
  const [start, during] = [timeText(startMs), timeText(startMs + dice.ms(0, forMs / 1_000))];
  const [count, work] = [dice.pick(1, 1, 3), dice.pick('4m', '8m', '8m', '12m')];
  const options = dice.pick('', '', 'output', 'checkpoint=1m', 'checkpoint=1m marker=40s');
  const isFragile = dice.chance(0.4);
  // A program keeps working during an outage. A fragile one fails at its end, so it must still be running then.
  const task = words(
    `${timeText(stormMs)} submit id=paused count=${count} cpus=1 work=${isFragile ? '14m' : work}`,
    options,
    isFragile && 'fragile retries=0',
  );
  const outage = `${start} outage of=s3 ${lasting}`;
  const faults = dice.pick(
    [outage],
    [outage],
    [outage, `${during} ${dice.pick('interrupt', 'interrupt busy', 'crash', 'restart', 'drain busy')}`],
    [outage, `${during} ${dice.pick('cancel id=paused', 'deploy tasks=good', 'freeze for=1m', 'partition for=2m')}`],
    // S3 returns to one node much later than to the others, or only that node has lost it.
    [outage, `${start} cut-off busy for=${timeText(forMs + dice.ms(0, 300))}`],
    [`${start} cut-off busy ${lasting}`, ...(dice.chance(0.5) ? [`${start} partition busy ${lasting}`] : [])],
  );
  return [task, ...faults];
}
