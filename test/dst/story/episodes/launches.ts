/** Episodes of launches that fail, and of nodes that only the fallback functions can replace or end. */
import { NEXT } from '../play.ts';
import type { Activity, Writer } from '../writer.ts';

const PHASES = ['launch', 'serving', 'draining'] as const;

/** Neither a token, nor the slot's record, nor EC2's listing tells the second caller of the first one's node. */
export const duplicateLaunch = (w: Writer): string[] => [
  `aws fleetTokenScope=none lag=${w.integer(55, 60)}s boot=${w.integer(4, 6)}s`,
  `${w.at()} crash slot=0 seen=0s`,
  `${w.when('launch', 3, 3)} delete-records`,
  `${w.when('launch', 3.1, 4)} replace slot=0`,
];

export const LAUNCHES: Activity = {
  settings: (w) => [
    'cluster nodes=2 boot-timeout=3m rebalance=replace surge=100',
    // The first version fails, and an operator suspects a zone.
    ...(w.chance(0.5)
      ? ['0s deploy web=exits', `${w.at(2)} avoid-zone zone=a for=9m`, `${w.at(10)} deploy web=good`]
      : []),
  ],
  phases: PHASES,
  stories: 2,
  episodes: {
    'the account refuses launches': (w) => [
      `${w.at()} lacks families=m7g`,
      `${w.at()} lock by=${w.pick('verification', 'free-plan', 'policy')}${w.pick('', ' per-pool')} ${w.lasting(2, 7)}`,
      `${w.at(0.1)} ${w.pick('interrupt', 'crash')} all`,
    ],
    'each new node is at risk': (w) => w.repeated(w.integer(4, 5), 2, 'warn slot=0 all'),
    'a pause, a deadline, and a failure meet the return to Spot': (w) => [
      `${w.at()} shortage spot for=3m`,
      `${w.at(0.1)} interrupt all`,
      `${w.at(31)} pause for=5m`,
      `${w.at(35)} press all ${w.lasting(8, 9)}`,
      `${w.at(35)} when boot +0s crash it`,
      `${w.at(51)} wait`,
      'aws listed=20m',
    ],
    'no node starts outside an avoided zone': (w) => [
      `${w.at()} warn zone=a all`,
      `${w.at()} break how=${w.pick('exits', 'boot')} ${w.lasting(5, 12)}`,
      `${w.at(0.5)} avoid-zone zone=a for=12m`,
    ],
    'a node drains and another boots without EC2': (w) => [
      `${w.at()} replace slot=0`,
      `${w.when('launch', 0, 0)} outage of=ec2 ${w.lasting(5, 8)}`,
      `${w.at(1)} drain slot=1`,
    ],
    'the answers to launches get lost': (w) => [
      'aws fleetTokenRepeat=empty',
      `${w.at()} weather lost-replies=0.5 ${w.lasting(1, 2)}`,
      `${w.at()} interrupt all`,
      `${w.when('launch', 0, 5)} deploy template=good`,
    ],
    'a node is lost while a task has a deadline': (w) => [
      `${w.at()} press all for=1m`,
      `${w.at(0.2)} interrupt`,
      `${w.at(2)} drain on-demand`,
    ],
    'a partition lasts': (w) => [`${w.at()} partition ${w.lasting(7, 12)}`],
    'a node holds the quota that its replacement needs': (w) => [
      `${w.at()} quota spot=4 on-demand=0 ${w.lasting(3, 4)}`,
      `${w.at()} drain`,
    ],
    'a node is lost without S3': (w) => [`${w.at()} outage of=s3 ${w.lasting(4, 6)}`, `${w.at(0.1)} crash`],
    'a warning comes in a pause': (w) => [`${w.at()} pause ${w.lasting(2.5, 3)}`, `${w.at(1.2)} warn`],
  },
};

export const HANGS: Activity = {
  settings: () => ['cluster nodes=1 timeouts=short rebalance=replace', 'aws reconcile=2m'],
  phases: PHASES,
  stories: 1,
  episodes: {
    'an agent misses a warning': (w) => [`${w.at()} freeze ${w.lasting(12, 14)}`, `${w.at()} warn`],
    'an agent misses a scale-in': (w) => [
      '0s scale nodes=2',
      NEXT,
      '0s scale nodes=1',
      `0s freeze slot=1 ${w.lasting(8, 10)}`,
    ],
    'an agent misses an interruption': (w) => [
      `${w.at()} freeze for=3m`,
      `${w.at()} replace`,
      `${w.at(0.9)} interrupt all`,
    ],
    'a replacement falls ill and hangs': (w) => [
      `${w.at()} replace`,
      // The old node must not drain before EC2 has accepted the new one's tags.
      `${w.at()} freeze for=90s`,
      `${w.when('serving', 62, 65)} sicken it`,
      `${w.when('serving', 67, 70)} freeze it ${w.lasting(12, 14)}`,
    ],
    'an instance is stopped': (w) => [`${w.at()} interrupt stops`, `${w.at(5)} wait`],
    'duplicates hang': (w) => [
      ...duplicateLaunch(w),
      `${w.when('launch', 1, 1)} when launch +0s outage of=ec2 for=40s`,
      `${w.when('serving', 6, 8)} freeze all ${w.lasting(8, 9)}`,
    ],
    'a host is retired': (w) => [`${w.at()} freeze for=40s`, `${w.at()} retire`],
    'a replacement is stopped before it serves': (w) => [
      `${w.at()} replace`,
      `${w.when('boot', 0, 0)} stall of=web it`,
      `${w.when('boot', 10, 30)} drain it`,
    ],
    'an old agent restarts in a handover': (w) => [`${w.at()} replace`, `${w.when('serving', 8, 12)} restart all`],
  },
};
