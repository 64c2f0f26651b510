/**
 * Stories in which a fault lasts for 48 hours, and nobody looks. The cluster must keep to its limits meanwhile, and
 * recover afterwards. Each seed deals one fault in turn, and draws the cluster, a second fault, and the Spot interruptions.
 */
import { Dice, words } from './dice.ts';
import type { Story } from './play.ts';

const WEEKEND = 'for=48h';

interface Kind {
  readonly hasWeb: boolean;
  readonly hasTasks: boolean;
}

/** Returns the lines of a fault that begins at this minute, or false if it does not apply to the cluster. */
type Fault = (dice: Dice, at: (minutes?: number) => string, kind: Kind) => readonly string[] | false;

const lose = (dice: Dice): string => dice.pick('interrupt all', 'interrupt all', 'crash all', 'interrupt count=2');
const breaks =
  (how: string): Fault =>
  (dice, at) => [`${at()} break how=${how} ${WEEKEND}`, `${at(1)} ${lose(dice)}`];

const FAULTS: readonly Fault[] = [
  breaks('stalls'),
  (dice, at, { hasWeb }) =>
    hasWeb && [`${at()} database-down ${WEEKEND}`, ...(dice.chance(0.6) ? [`${at(1)} ${lose(dice)}`] : [])],
  breaks('hangs'),
  (dice, at) => [`${at()} shortage ${dice.pick('spot', '', 'zone=a')} ${WEEKEND}`, `${at(1)} ${lose(dice)}`],
  breaks('exits'),
  (_, at, { hasTasks }) => hasTasks && [`${at()} break how=stalls ${WEEKEND}`, `${at()} cut-off all ${WEEKEND}`],
  breaks('boot'),
  (dice, at, { hasWeb }) => [
    `${at()} deploy ${hasWeb ? 'web' : 'tasks'}=${dice.pick('exits', 'stalls')}`,
    `${at(48 * 60)} rollback`,
  ],
  (dice, at) => [`${at()} protect ${WEEKEND}`, `${at()} break how=stalls ${WEEKEND}`, `${at(1)} ${lose(dice)}`],
  (dice, at) => [
    `${at()} break zone=a how=${dice.pick('stalls', 'boot', 'hangs')} ${WEEKEND}`,
    `${at(1)} ${lose(dice)}`,
  ],
  (dice, at) => [
    `${at()} ${dice.pick('quota spot=4 on-demand=0', 'lock by=policy')} ${WEEKEND}`,
    `${at(1)} ${lose(dice)}`,
  ],
  (dice, at) => [`${at()} outage of=${dice.pick('s3', 's3', 'ssm', 'elb')} ${WEEKEND}`],
  (dice, at, { hasWeb }) =>
    hasWeb && [`${at()} break how=exits ${WEEKEND}`, `${at()} sicken ${dice.pick('all', 'count=2', 'count=3')}`],
  (_, at) => [`${at()} partition count=1 ${WEEKEND}`],
];

function clusterLines(dice: Dice, { hasWeb, hasTasks }: Kind): string[] {
  if (hasWeb) {
    const scales = !hasTasks && dice.chance(0.3);
    return [
      words(
        scales ? 'cluster scale=load min=1 max=4 nodes=2' : `cluster nodes=${dice.pick(1, 2, 3, 4, 4, 6)}`,
        hasTasks && 'web tasks=4',
        dice.chance(0.2) && `health=${dice.pick('none', 'command')}`,
        dice.chance(0.15) && 'age=6h',
      ),
      ...(scales ? ['0s load requests=30'] : []),
      ...(hasTasks ? ['1s submit id=job cpus=1 work=3h checkpoint=10m'] : []),
    ];
  }
  const gpus = dice.chance(0.5);
  const size = gpus ? 'gpus=1' : `cpus=${dice.pick(2, 4)}`;
  return [
    `cluster scale=tasks types=${gpus ? 'gpus' : 'mixed'} max=${dice.pick(2, 4, 6)} vcpus=${dice.pick(16, 32)}`,
    `1s submit id=job count=${dice.pick(4, 6)} ${size} work=${dice.pick('1h', '2h')} checkpoint=10m`,
    ...(dice.chance(0.4) ? [`1s submit id=long ${size} work=60h checkpoint=10m`, '50h cancel id=long'] : []),
    ...(dice.chance(0.3) ? ['1s submit id=flaky cpus=1 work=1m fails=1 retries=20'] : []),
  ];
}

export function weekendStory(seed: number): Story {
  const dice = new Dice(seed, 'weekend');
  const startMinute = dice.integer(8, 20);
  const at = (minutes = 0): string => `${startMinute + minutes}m`;
  const fault = FAULTS[(seed - 1) % FAULTS.length] as Fault;
  for (;;) {
    const hasTasks = dice.chance(0.5);
    const kind = { hasTasks, hasWeb: !hasTasks || dice.chance(0.15) };
    const lines = fault(dice, at, kind);
    if (lines === false) continue;
    const second =
      dice.chance(0.25) &&
      `${at(dice.integer(0, 120))} ${dice.pick('shortage spot', 'pause', 'shortage zone=b')} ${WEEKEND}`;
    // The node in slot 0 is spared, because only an agent that runs for a day can show that its state grows.
    const churn =
      dice.chance(0.6) &&
      `1h..47h/${dice.pick(1, 2, 3)}h ${dice.pick('interrupt', 'interrupt', 'warn', 'interrupt stops')} slot=1`;
    const aws = words(
      `aws seed=${seed} boot=${dice.integer(10, 90)}s`,
      dice.chance(0.3) && `lag=${dice.integer(0, 60)}s`,
    );
    const all = [aws, 'cluster defaults=off', ...clusterLines(dice, kind), ...lines, second, churn, '48h wait'];
    return { title: `weekend ${seed}`, lines: all.filter((line) => line !== false) };
  }
}
