/** Episodes of sick nodes, canaries, replicas, and singletons. */
import { words } from '../dice.ts';
import { NEXT } from '../play.ts';
import type { Activity } from '../writer.ts';
import { duplicateLaunch } from './launches.ts';

export const ILLNESSES: Activity = {
  settings: (w) => [
    words('cluster nodes=2 boot-timeout=3m', w.sometimes('zones=a', 'zones=a,b', 'health=none', 'base=1', 'worker')),
  ],
  phases: ['canary', 'canary-admitted', 'repair', 'draining'],
  stories: 2,
  episodes: {
    'each node has a local defect': (w) => [
      `0s scale nodes=${w.integer(3, 4)}`,
      `${w.at(3)} ${w.pick('sicken', 'sicken disk', 'sicken disk', 'crash-loop of=web')} all`,
      NEXT,
      '0s scale nodes=2',
    ],
    'a dependency is down': (w) => [
      `${w.at()} database-down ${w.lasting(16, 20)}`,
      ...(w.chance(0.7) ? [`${w.at(1)} replace`] : []),
    ],
    'a canary falls ill after its test': (w) => [
      `${w.at()} sicken all`,
      `${w.when('canary-admitted', 25, 40)} sicken it`,
      `${w.when('canary-admitted', 0, 0)} shortage for=3m`,
    ],
    'a canary waits for capacity and meets a fix': (w) => [
      `${w.at()} sicken all`,
      `${w.at()} shortage ${w.lasting(7, 8)}`,
      `${w.when('canary', 0, 60)} deploy web=good`,
    ],
    'an outage ends during the test of a canary': (w) => [`${w.at()} sicken all ${w.lasting(4, 4.5)}`],
    'an outage ends before a canary finds capacity': (w) => [
      `${w.at()} shortage for=7m`,
      `${w.at()} sicken all for=4m`,
    ],
    'a failing canary is stopped': (w) => [
      `${w.at()} database-down ${w.lasting(6, 7)}`,
      `${w.when('canary', 5, 60)} drain it`,
    ],
    'a standby node falls ill': (w) => [`${w.at()} warn spot`, `${w.when('serving', 5, 30)} crash-loop of=web it`],
    'a workload keeps hanging': (w) => w.repeated(w.integer(3, 4), 2, 'sicken hung slot=0'),
    'a node and its standby node fall ill': (w) => [`${w.at()} warn slot=1`, `${w.at(2)} sicken disk slot=1 all`],
  },
};

export const REPLICAS: Activity = {
  settings: (w) => [`cluster nodes=2 boot-timeout=3m replicas=2,1 singleton=${w.pick('plain', 'served')}`],
  phases: ['launch', 'serving', 'draining', 'trial'],
  stories: 1,
  episodes: {
    'a replica keeps exiting on a new node': (w) => [
      `${w.at()} interrupt spot`,
      `${w.when('boot', 0, 0)} crash-loop of=alpha it`,
    ],
    'a replica hangs on a new node': (w) => [`${w.at()} interrupt spot`, `${w.when('boot', 0, 0)} stall of=alpha it`],
    'a singleton fails in a new version': (w) => [
      `${w.at()} deploy solo=${w.pick('stalls', 'exits')}`,
      `${w.when('version-failed', 60, 120)} rollback`,
    ],
    'the holder of a lock restarts, and is lost': (w) => [
      `${w.at()} restart singleton`,
      `${w.at(1)} crash singleton`,
      `${w.at(1)} outage of=ec2 ${w.lasting(0.5, 1)}`,
    ],
  },
};

export const FULL_NODES: Activity = {
  settings: () => ['cluster nodes=2 timeouts=short replicas=1,1 replica-memory=600 worker no-repair'],
  phases: ['launch', 'serving', 'draining'],
  stories: 1,
  episodes: {
    'no other node has room for a replica': (w) => [`${w.at()} scale nodes=1`, NEXT, '0s scale nodes=2'],
    'an outage meets a cluster without repairs': (w) => [`${w.at()} database-down ${w.lasting(2, 4)}`],
    'a stateful worker gets no replacement': (w) => [`${w.at()} shortage ${w.lasting(2, 3)}`, `${w.at()} drain`],
    'a slot gets a duplicate': (w) => duplicateLaunch(w),
    'an interruption follows a warning at once': (w) => [
      `${w.at()} warn slot=0`,
      `${w.when('launch', 0, 0)} interrupt slot=0`,
    ],
    'a standby node is lost in its boot': (w) => [
      `${w.at()} warn slot=1`,
      `${w.when('launch', 0, 0)} crash it seen=0s`,
    ],
    'the zone of a warned node is avoided': (w) => [
      `${w.at()} warn zone=a all`,
      `${w.at()} avoid-zone zone=a for=2m`,
      `${w.at(0.7)} warn zone=a all`,
    ],
  },
};

export const BUSY_NODES: Activity = {
  settings: (w) => [
    `cluster nodes=2 web tasks=1 boot-timeout=3m bake=2m age=${w.integer(8, 9)}m`,
    'aws stages=2',
    // The nodes of one zone get different types, and a scale-in removes the only one that holds this task.
    'cluster zones=a',
    '1s submit cpus=1 memory=6GiB work=3m checkpoint=1m',
    `${w.at(0.7)} scale nodes=1`,
    '2m30s scale nodes=2',
  ],
  phases: ['canary', 'trial', 'task-start'],
  stories: 1,
  episodes: {
    'old, sick nodes wait for their tasks, and get a fix': (w) => [
      `0s submit count=2 work=${w.integer(13, 14)}m abrupt`,
      `${w.at(3)} sicken all`,
      `${w.when('canary-admitted', 30, 40)} deploy web=good`,
      `${w.when('baking')} cut-off ${w.lasting(2, 3)}`,
    ],
    'a fix comes to nodes that are down and run tasks': (w) => [
      '0s submit count=2 work=6m checkpoint=1m',
      `${w.at(0.5)} sicken all`,
      `${w.at(0.6)} deploy web=good`,
    ],
  },
};
