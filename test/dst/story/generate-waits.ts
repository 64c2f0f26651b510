/**
 * Some seeds play one more story, in which something arrives while a node or a task waits: for a probation, a long task, the
 * package index, the reconciler, or its turn. Faults at random times hardly ever meet these waits.
 */
import { Dice, words } from './dice.ts';
import type { Story } from './play.ts';
import { timeText } from './words.ts';

const SHARE = 0.15;

type Lines = (string | false)[];

const minutes = (dice: Dice, least: number, most: number): string => timeText(dice.ms(60 * least, 60 * most));

/** The only node falls back to On-Demand, and its Spot successor is launched after half an hour. */
function duringReturn(dice: Dice): Lines {
  const moment = `25m when serving +${minutes(dice, 1.5, 9)}`;
  const arrival = dice.pick(
    `${moment} sicken on-demand`,
    `${moment} submit cpus=1 count=2 work=${dice.integer(20, 30)}m`,
    `${moment} submit cpus=1 work=20m on-demand`,
    `25m when launch +${timeText(dice.ms(0, 10))} submit cpus=1 work=${dice.pick(15, 70, 70)}m on-demand`,
  );
  return [
    words('cluster scale=tasks web min=1 max=1 tasks=1 zone-share=50', dice.chance(0.5) && 'task-wait=5m'),
    `2m shortage spot for=${minutes(dice, 2, 15)}`,
    '2m interrupt all',
    arrival,
    '45m wait',
  ];
}

function shareMeetsLongTasks(dice: Dice): Lines {
  const nodes = dice.integer(2, 3);
  return [
    words(`cluster nodes=${nodes} zones=a web tasks=1`, dice.chance(0.5) && 'unbalanced'),
    `1m submit count=${nodes} work=${dice.integer(50, 60)}m`,
    `${minutes(dice, 3, 6)} deploy zone-share=${dice.pick(34, 50)}`,
  ];
}

const illnessMeetsIndex = (dice: Dice): Lines => [
  'cluster nodes=1 web tasks=1',
  `aws prepare=${dice.pick('30s', '90s')} index-down=70m`,
  '1s submit work=70m checkpoint=5m marker=1m',
  `${minutes(dice, 4, 6)} replace slot=0`,
  `${minutes(dice, 8, 14)} sicken busy`,
];

function deadlineMeetsPriority(dice: Dice): Lines {
  const [first, work] = [dice.integer(8, 12), dice.integer(2, 4)];
  return [
    'cluster nodes=1 tasks=1',
    `1s submit id=first work=${first}m`,
    `${minutes(dice, 0.5, 2)} submit id=high work=3m priority=${dice.integer(6, 9)}`,
    `1m submit id=due work=${work}m expected=${work}m deadline=${first + work + 1}m checkpoint=1m marker=30s`,
  ];
}

/** All zones but one lose their Spot capacity, which the default limit must not answer by filling that one. */
function oneZoneRemains(dice: Dice): Lines {
  const zones = dice.pick('ab', 'abc');
  const lost = [...zones.slice(0, -1)];
  return [
    words(`cluster nodes=${dice.integer(2, 4)} zones=${[...zones]}`, dice.chance(0.5) && 'types=m7g.large'),
    ...lost.map((zone) => `4m shortage spot zone=${zone} for=${minutes(dice, 10, 20)}`),
    ...lost.map((zone) => `${minutes(dice, 4, dice.pick(4.02, 8))} reclaim zone=${zone}`),
  ];
}

/** The first run of the reconciler after the boot timeout replaces a node that never serves. */
const bootMeetsReconciler = (dice: Dice): Lines => [
  'cluster nodes=1',
  '3m break how=stalls for=4m',
  `${minutes(dice, 3, 4)} interrupt all`,
  '23m expect serving = 1',
];

export function waitStories(seed: number): Story[] {
  const dice = new Dice(seed, 'waits');
  if (!dice.chance(SHARE)) return [];
  const write = dice.pick(
    duringReturn,
    duringReturn,
    duringReturn,
    shareMeetsLongTasks,
    illnessMeetsIndex,
    deadlineMeetsPriority,
    oneZoneRemains,
    bootMeetsReconciler,
  );
  const lines = ['cluster defaults=off', `aws seed=${seed} boot=${dice.integer(16, 75)}s`, ...write(dice)];
  return [{ title: `seed ${seed}, waits`, lines: lines.filter((line) => line !== false) }];
}
