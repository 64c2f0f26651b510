/**
 * Stories in which many features meet. A storm favors a few features, so that its faults do not hide each other. Here, each
 * feature and each event comes independently of the others. combinations.ts lists the pairs that no seed has.
 */
import { Dice, words } from './dice.ts';
import type { Story } from './play.ts';
import { timeText } from './words.ts';

/** Beside replicas, tasks need a share of the memory of their own. */
const TASK_MEMORY = 'task-memory=512';

interface Mix {
  readonly dice: Dice;
  readonly hasTasks: boolean;
  readonly hasWeb: boolean;
  readonly scales: boolean;
  readonly hasSizes: boolean;
  readonly followsLoad: boolean;
  readonly isSpotOnly: boolean;
  readonly hasBase: boolean;
  readonly isWatched: boolean;
  readonly size: number;
}

export function mixedStory(seed: number): Story {
  const dice = new Dice(seed, 'blend');
  const hasTasks = dice.chance(0.8);
  const hasWeb = !hasTasks || dice.chance(0.5);
  const scales = hasTasks && dice.chance(hasWeb ? 0.45 : 0.7);
  const mix: Mix = {
    dice,
    hasTasks,
    hasWeb,
    scales,
    hasSizes: scales && dice.chance(0.5),
    followsLoad: hasTasks && hasWeb && !scales && dice.chance(0.5),
    isSpotOnly: dice.chance(0.45),
    hasBase: dice.chance(0.4),
    isWatched: dice.chance(hasTasks ? 0.3 : 0.9),
    size: dice.pick(2, 3, 4, 4),
  };
  const lines = [...settings(mix), ...(hasTasks ? submissions(mix) : []), ...events(mix), ...losses(mix)];
  return { title: `seed ${seed}, mixed`, lines: lines.filter((line) => line !== false) };
}

function settings(mix: Mix): string[] {
  const { dice, hasTasks, hasWeb, scales, hasSizes, followsLoad, isSpotOnly, hasBase, isWatched, size } = mix;
  return [
    words(
      'cluster defaults=off',
      scales ? `scale=tasks min=${Number(hasWeb)} max=${size + 1} idle=1m` : `nodes=${size}`,
      followsLoad && `scale=load min=1 max=${size + 1}`,
      hasSizes && 'types=mixed vcpus=16',
      hasTasks && words(`tasks=${dice.pick(1, 1, 2)}`, hasWeb && 'web'),
      hasTasks && dice.chance(0.3) && `task-wait=${dice.pick('2m', '20m')}`,
      isSpotOnly && 'spot-only',
      hasBase && 'base=1',
      isWatched && `bake=${dice.pick('4m', '15m')} alarms=errors`,
      dice.chance(0.5) && `surge=${dice.pick(34, 50, 100)}`,
      dice.chance(0.35) && 'trial=3m',
      dice.chance(0.25) && 'age=40m',
      dice.chance(0.4) && words('singleton=plain', hasTasks && TASK_MEMORY),
      dice.chance(0.35) && words('replicas=2', hasTasks && TASK_MEMORY),
    ),
    words(
      `aws seed=${dice.seed} boot=${dice.integer(20, 75)}s`,
      isWatched && 'stages=3',
      hasTasks && dice.chance(0.45) && `prepare=${dice.pick('30s', '90s', '3m')}`,
    ),
  ];
}

function submissions({ dice, scales, isSpotOnly, hasBase, size }: Mix): (string | false)[] {
  const submit = (options: string): string => `${timeText(dice.ms(1, 240))} submit cpus=1 memory=128MiB ${options}`;
  const saving = 'checkpoint=1m marker=30s';
  const work = dice.integer(15, 30);
  const flag = dice.pick('on-demand', 'on-demand-after=1', 'on-demand-after=1', 'on-demand-after=2');
  return [
    submit(`id=saves work=${work}m ${saving} time-limit=${work + dice.pick(-3, 2, 2)}m`),
    dice.chance(0.65) && submit(`id=backlog count=${2 * size + dice.integer(1, 3)} work=${dice.pick(6, 6, 12)}m`),
    dice.chance(0.4) && submit(`id=long count=${dice.pick(1, size)} work=${dice.pick(25, 45)}m abrupt`),
    dice.chance(0.5) &&
      submit(`id=due work=${work}m expected=${work}m deadline=${work + dice.integer(11, 20)}m ${saving}`),
    (hasBase || (scales && !isSpotOnly)) && dice.chance(0.7) && submit(`id=flagged work=${work}m ${saving} ${flag}`),
  ];
}

function events({ dice, hasTasks, hasWeb, scales, hasSizes, followsLoad, isWatched, size }: Mix): (string | false)[] {
  const at = (least = 4, most = 14): string => timeText(dice.ms(60 * least, 60 * most));
  const lasting = (least: number, most: number): string => `for=${timeText(dice.ms(60 * least, 60 * most))}`;
  const change = hasWeb ? dice.pick('web=good', isWatched ? 'web=errors' : 'web=exits') : 'tasks=good';
  const smaller = Math.floor(size / 2);
  // The pause keeps the nodes that exceed the lower limit, and each of them then wants a standby node.
  const fewerVCpus = ['5m pause for=5m', '5m scale vcpus=2', '8m30s warn all', '11m scale vcpus=16'];
  return [
    followsLoad && `0s load requests=${10 * size - 5}`,
    ...(hasSizes && dice.chance(0.4) ? fewerVCpus : []),
    dice.chance(0.15) && `${at()} partition ${lasting(0.5, 2)}`,
    (dice.chance(0.65) || !hasTasks) && `${at()} deploy ${hasTasks || !isWatched ? change : 'web=errors'}`,
    dice.chance(0.35) && `${at()} scale ${scales || followsLoad ? 'max' : 'nodes'}=${smaller}`,
    dice.chance(0.5) && `${dice.chance(0.5) ? '0s' : at(1, 8)} shortage spot ${lasting(15, 45)}`,
    dice.chance(0.15) && `${at(1, 8)} quota spot=4 on-demand=4 ${lasting(5, 20)}`,
    dice.chance(0.5) && `${at()} interrupt ${dice.pick('spot', 'spot all')}`,
    dice.chance(0.3) && `${at(4, 24)} crash spot ${hasTasks ? 'busy' : 'serving'}`,
    dice.chance(0.25) && `${at()} drain`,
    dice.chance(0.25) && `${at(4, 8)} outage of=s3 ${lasting(9, 16)}`,
    hasWeb && dice.chance(0.4) && `${at(8, 18)} sicken slot=0`,
    hasWeb && dice.chance(0.2) && `${at(2, 5)} ${dice.pick('break how=exits', 'database-down')} ${lasting(20, 150)}`,
    dice.chance(0.2) && `${at()} pause ${lasting(2, 8)}`,
  ];
}

/** Spot nodes keep getting lost, so that a task meets its deadline only if its next node is On-Demand. */
function losses({ dice: { seed }, hasTasks }: Mix): string[] {
  const dice = new Dice(seed, 'losses');
  if (!hasTasks || !dice.chance(0.35)) return [];
  const work = dice.integer(15, 20);
  const spare = new Dice(seed, 'spare time').pick(4, 12);
  return [
    'aws prepare=0s',
    `1s submit cpus=1 memory=128MiB id=chased priority=9 work=${work}m expected=${work}m deadline=${work + spare}m checkpoint=2m marker=30s`,
    `3m..${work + 10}m/${dice.integer(90, 150)}s interrupt spot all notice=${dice.pick(10, 20, 20)}s`,
  ];
}
