/** Episodes in which something overtakes a node that has yet to start, or one that has only just stopped. */
import { NEXT } from '../play.ts';
import type { Activity } from '../writer.ts';
import { duplicateLaunch } from './launches.ts';

export const SLOW_STARTS: Activity = {
  settings: (w) => [
    'cluster nodes=2 boot-timeout=3m zones=a',
    'aws reconcile=2m',
    '0s deploy web=pages',
    `${w.at(1)} replace slot=0`,
    `${w.at(3)} deploy web=good`,
  ],
  phases: ['draining'],
  stories: 1,
  episodes: {
    'a download outlasts the boot timeout': (w) => [
      `${w.at()} ${w.pick('interrupt', 'crash')}`,
      `${w.when('launch', 0, 0)} download it ${w.lasting(5.5, 6.5)}`,
    ],
    'a node of the former version starts late in a trial': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('trial', 0, 5)} crash slot=1 seen=0s`,
      `${w.when('trial', 6, 6)} when boot +0s stall of=web it`,
    ],
    'the nodes recover before their canary has capacity': (w) => [
      `${w.at()} shortage for=7m`,
      `${w.at()} sicken all ${w.lasting(3.8, 4.2)}`,
    ],
    'a node on trial cannot register': (w) => [
      `${w.at()} outage of=elb ${w.lasting(3, 3.5)}`,
      `${w.at()} deploy web=good`,
    ],
    'all machines hang': (w) => [`${w.at()} crash hangs all`],
    'an update has stopped for good when a node is due for Spot': (w) => [
      `${w.at()} shortage spot for=2m`,
      `${w.at(0.1)} interrupt slot=1`,
      `${w.at(20)} deploy template=boot`,
      `${w.at(36)} rollback`,
    ],
    'a node on trial cannot report its failure': (w) => [
      `${w.at()} deploy web=stalls`,
      `${w.when('trial', 3, 6)} outage of=s3 ${w.lasting(5.5, 6)}`,
      `${w.at(9)} rollback`,
    ],
  },
};

export const FAILED_STARTS: Activity = {
  settings: (w) => [
    'cluster nodes=2 boot-timeout=3m',
    'aws reconcile=2m',
    // No version has ever worked, and an operator suspects a zone.
    '0s deploy web=exits',
    `1s shortage ${w.lasting(2.5, 6)}`,
    '1s avoid-zone zone=a for=9m',
    `${w.at(10)} deploy web=good`,
  ],
  phases: ['draining'],
  stories: 1,
  episodes: {
    'a duplicate starts late': (w) => [
      ...duplicateLaunch(w),
      `${w.when('launch', 0, 0)} download it for=90s`,
      `${w.when('launch', 1, 1)} when launch +0s download it for=90s`,
    ],
    'the replacement of a repair is stopped': (w) => [
      `${w.at()} sicken slot=0`,
      `${w.when('boot', 0, 0)} stall of=web it`,
      `${w.when('boot', 70, 80)} drain it`,
    ],
    'a standby node is stopped just before an interruption': (w) => [
      `${w.at()} warn slot=1`,
      `${w.when('serving', 70, 70)} drain it`,
      `${w.when('serving', 71, 74)} interrupt slot=1 staying`,
    ],
  },
};

export const STARTING_REPLICAS: Activity = {
  settings: (w) => [
    'cluster nodes=2 boot-timeout=3m replicas=1,1 singleton=plain on-demand-after=0',
    'aws listed=1m',
    // The first version has a replica that fails.
    '0s deploy alpha=exits',
    `${w.at(5)} deploy alpha=good`,
  ],
  phases: ['draining'],
  stories: 1,
  episodes: {
    'EC2 forgets the holder of a lock before anyone can ask': (w) => [
      `${w.at(8)} outage of=ec2 ${w.lasting(3, 4)}`,
      `${w.at(8)} crash singleton`,
    ],
    'a singleton goes back to the former version': (w) => [
      `${w.at()} deploy solo=${w.pick('stalls', 'exits')}`,
      `${w.when('version-failed', 60, 120)} rollback`,
    ],
  },
};

export const CLOSED_SLOTS: Activity = {
  settings: () => ['cluster scale=tasks types=c7g.large,c7g.4xlarge,c7g.8xlarge max=2 vcpus=48 idle=1m'],
  phases: ['launch', 'resize', 'task-start'],
  stories: 1,
  episodes: {
    'a task comes at the limit while a node empties': (w) => [
      '1s submit cpus=32 work=12m',
      '1s submit cpus=14 work=1m',
      '1s submit cpus=1 work=12m abrupt',
      `${w.at(w.integer(5, 8))} submit cpus=8 work=1m`,
    ],
    'a task comes while a removed slot is still busy': (w) => [
      '1s submit cpus=32 work=5m',
      '1s submit cpus=10 work=5m',
      `${w.at(1)} scale max=1`,
      `${w.at(2)} submit cpus=4 work=30s`,
      `${w.at(2.5)} scale max=2`,
    ],
    'a GPU model has no capacity among nodes of one size': (w) => [
      '0s deploy types=g4dn.xlarge,g5.xlarge',
      `0s shortage type=g5.xlarge ${w.lasting(9, 10)}`,
      '2m submit gpus=T4:1 work=3m',
      `${w.at(3)} submit count=2 gpus=A10G:1 work=10s`,
      NEXT,
      '0s deploy types=c7g.large,c7g.4xlarge,c7g.8xlarge',
    ],
  },
};
