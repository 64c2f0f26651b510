/** Gives the tasks of some seeds GPU models and disks. It has its own dice, so all other seeds stay as they are. */
import { Dice, words } from './dice.ts';
import type { Shape } from './generate.ts';
import { timeText } from './words.ts';

const GPUS = ['1', 'L4:1', 'L4:1', 'a10g:1', 'T4:1', 'A10G,L4,L40S:1', 'T4,L4:1'] as const;

/** Returns the lines of a story, with those that it adds at their end. */
export function withRequests(seed: number, { hasTasks, scale, types, stormMs }: Shape, lines: string[]): string[] {
  if (!hasTasks) return lines;
  const dice = new Dice(seed, 'requests');
  const maxGiB = dice.chance(0.25) ? dice.pick(100, 500, 2_000) : 0;
  // The limit of vCPUs and the sizes of large tasks are chosen for the types `mixed`.
  const mayChangeTypes = types !== 'mixed' && !lines.some((line) => /task-memory|gpus=2/.test(line));
  const list =
    mayChangeTypes && dice.chance(0.6) && (scale === 'tasks' ? dice.pick('both', 'both', 'models') : 'models');
  const gpuShare = dice.pick(0, 0.5, 0.5, 0.9);
  const changed = lines.map((line) => {
    if (list && line.includes(' deploy types='))
      return line.replace(/types=\S+/, `types=${dice.pick(list, list, 'models')}`);
    if (!line.includes(' submit ')) return line;
    const hasGpus = list && !line.includes(' suspend') && dice.chance(gpuShare);
    return words(
      list ? line.replace(/ gpus=\S+/, '') : line,
      hasGpus && `gpus=${dice.pick(...GPUS)}`,
      maxGiB > 0 && dice.chance(0.5) && `disk=${dice.pick(1, 10, 40, maxGiB / 2, maxGiB)}GiB`,
    );
  });
  const at = timeText(dice.chance(0.5) ? 0 : dice.ms(20, stormMs / 1_000));
  const shortage = () =>
    words(
      `${at} shortage type=${dice.pick('g6.xlarge', 'g6.xlarge', 'g5.xlarge', 'c7i.large')}`,
      dice.chance(0.3) && 'spot',
      dice.chance(0.6) && `for=${timeText(dice.ms(1, 600))}`,
    );
  return [
    ...changed,
    ...(maxGiB > 0 ? [`cluster max-disk=${maxGiB}`] : []),
    ...(list ? [`cluster types=${list}`] : []),
    ...(list && dice.chance(0.4) ? [shortage()] : []),
  ];
}
