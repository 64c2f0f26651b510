/** Episodes of clusters that choose the number or the sizes of their nodes. */
import { NEXT } from '../play.ts';
import type { Activity } from '../writer.ts';

const PHASES = ['launch', 'resize', 'cordon', 'task-start', 'postponement'] as const;

export const SIZES: Activity = {
  settings: (w) => [
    `cluster scale=tasks types=c7g.large,c7g.xlarge,c7g.4xlarge,c7g.8xlarge max=${w.integer(4, 5)} idle=1m boot-timeout=3m`,
  ],
  phases: PHASES,
  stories: 2,
  episodes: {
    'a size has no Spot capacity': (w) => [
      '0s shortage spot size=8xlarge for=4m',
      `1s submit count=${w.integer(7, 8)} cpus=4 work=2m`,
    ],
    'a size does not boot': (w) => [
      `0s break type=c7g.8xlarge how=boot ${w.lasting(7, 9)}`,
      '1s submit cpus=1 work=7m',
      `${w.at(1)} submit cpus=32 work=10s`,
    ],
    'the first node does not boot': (w) => [
      `0s break type=c7g.4xlarge how=boot ${w.lasting(10, 12)}`,
      '1s submit cpus=16 work=10s',
    ],
    'a quota refuses the first node': (w) => [
      `0s quota spot=${w.pick(0, 8)} on-demand=8 ${w.lasting(4, 6)}`,
      '1s submit cpus=16 work=10s',
    ],
    'the only worker is lost': (w) => [
      'cluster criu=fails',
      '1s submit cpus=1 work=4m checkpoint=1m',
      '1s submit id=frozen cpus=1 work=1m suspend',
      `${w.at(2)} cut-off all ${w.lasting(6, 8)}`,
      `${w.at(2.5)} restart all`,
      `${w.at(12)} cancel id=frozen`,
    ],
    'only one size gets Spot capacity back': (w) => [
      '0s shortage spot size=8xlarge for=43m',
      `0s shortage spot ${w.lasting(8, 20)}`,
      '1s submit cpus=32 work=43m checkpoint=10m',
      `${w.at(1)} submit cpus=2 work=42m checkpoint=10m`,
    ],
    'an update waits for long tasks': (w) => [
      'cluster surge=100',
      `1s submit count=2 cpus=4 work=${w.integer(8, 10)}m abrupt`,
      `${w.at(2)} deploy tasks=good`,
      `${w.when('postponement', 30, 40)} scale max=2`,
      '12m scale max=4',
      `${w.when('postponement', 110, 120)} submit count=${w.integer(1, 3)} cpus=4 work=1m`,
    ],
    'the size of a node has no capacity for its update': (w) => [
      `1s submit cpus=1 work=${w.integer(5, 6)}m checkpoint=1m`,
      '1m submit cpus=32 work=6m checkpoint=1m',
      '2m shortage size=large for=4m',
      '2m shortage size=8xlarge for=6m',
      `${w.at(2)} deploy tasks=good`,
    ],
    'a task without capacity is canceled': (w) => [
      '0s shortage for=7m',
      `1s submit id=vain cpus=${w.pick(16, 32)}`,
      `${w.at(1)} cancel id=vain dies`,
    ],
    'the only node is lost, and its size has no Spot capacity': (w) => [
      '0s scale max=1',
      '1s submit count=4 cpus=4 work=4m checkpoint=1m',
      '1m scale max=4',
      '2m shortage spot for=2m',
      `${w.at(2)} crash all`,
    ],
  },
};

export const LIMITS: Activity = {
  settings: () => ['cluster scale=tasks types=c7g.large,c7g.4xlarge,c7g.8xlarge max=2 vcpus=48 idle=1m'],
  phases: PHASES,
  stories: 1,
  episodes: {
    'the limits shrink under tasks': (w) => [
      `1s submit cpus=32 work=4m ${w.pick('abrupt', 'checkpoint=1m')}`,
      '1s submit cpus=2 work=4m',
      `${w.at(1)} scale max=1`,
      `${w.at(4)} scale max=2`,
    ],
    'a small node holds the last slot': (w) => [
      '1s submit cpus=32 memory=1GiB work=4m',
      '1s submit cpus=2 memory=1GiB work=1m',
      `1m submit count=${w.integer(7, 8)} cpus=2 memory=1GiB work=1m`,
    ],
    'the minimum rises while tasks have all vCPUs': (w) => [
      `1s submit cpus=32 work=${w.integer(3, 4)}m`,
      '1s submit cpus=16 work=3m',
      `${w.at(1)} scale min=3 max=3`,
      '5m scale min=0 max=2',
    ],
    'a large node of the base joins the minimum': (w) => [
      'cluster base=1',
      '1s submit cpus=16 work=2m',
      `${w.at(0.5)} scale min=1`,
      NEXT,
      '0s scale min=0',
    ],
  },
};

export const SERVICE_WITH_TASKS: Activity = {
  settings: () => [
    'cluster scale=tasks web types=c7g.large,c7g.8xlarge base=1 min=1 max=2 vcpus=34 per-node=64 idle=1m timeouts=short',
    'aws reconcile=2m',
  ],
  phases: PHASES,
  stories: 1,
  episodes: {
    'a task needs more than the base leaves': (w) => [
      '0s scale max=1',
      `1s submit cpus=1 work=${w.integer(1, 3)}m`,
      `${w.at(1)} submit cpus=32 work=30s`,
      '6m scale max=2',
    ],
    'a task ends while the service is down': (w) => [
      '1s submit cpus=32 work=2m',
      `${w.at(1)} database-down ${w.lasting(4, 5)}`,
    ],
    'a long task runs while the service never starts': (w) => [
      `0s database-down ${w.lasting(14, 16)}`,
      '0s crash all',
      `1s submit cpus=1 work=${w.integer(6, 8)}m abrupt`,
    ],
    'a fix comes while nodes with several workloads are down': (w) => [
      '0s scale min=2',
      `${w.at(2)} sicken all`,
      `${w.at(2)} deploy web=good`,
      NEXT,
      '0s scale min=1',
    ],
    'EC2 refuses the size of the base': (w) => [
      `0s shortage ${w.lasting(3, 4)}`,
      '0s crash all',
      `${w.at(0.5)} submit cpus=1 work=10s`,
    ],
  },
};

export const LOAD: Activity = {
  settings: () => [
    'cluster scale=load metric=sqs nodes=1 min=0 max=2 idle=20s boot-timeout=3m bake=3m',
    'aws reconcile=2m stages=1',
    '0s load requests=5',
  ],
  phases: ['launch', 'resize', 'trial'],
  stories: 1,
  episodes: {
    'a service starts from zero with a bad version': (w) => [
      '0s load requests=0',
      `${w.at(3)} deploy ${w.pick('web=exits', 'web=exits', 'web=stalls')}`,
      `${w.at(3)} load requests=${w.integer(1, 9)}`,
      `${w.at(12)} rollback`,
    ],
    'a service is turned off in its bake time': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('baking')} scale nodes=0 ${w.lasting(2, 3)}`,
    ],
    'a service is turned off while no node works, and turned on': (w) => [
      `${w.at()} break how=boot for=3m`,
      `${w.at()} crash all`,
      `${w.at()} scale nodes=0 for=4m`,
      `${w.at(3)} scale nodes=1 for=3m`,
    ],
    'a fix comes while a cluster at its limit is down, and its records are lost': (w) => [
      '0s scale min=3 max=3',
      `${w.at(2)} sicken all`,
      `${w.at(2.5)} deploy web=good`,
      `${w.when('baking')} scale min=0 max=2`,
      `${w.at(10)} delete-records`,
    ],
    'a cluster gets a fixed size, and scales again': (w) => [`${w.at()} fix-size ${w.lasting(1.5, 2)}`],
    'a service fails twice within a minute of its bake time': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('baking', 0, 5)} sicken all for=5s`,
      `${w.when('baking', 20, 40)} sicken all for=5s`,
    ],
  },
};
