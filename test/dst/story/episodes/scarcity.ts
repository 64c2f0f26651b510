/** Episodes of clusters that lack room or capacity for what they should do next. */
import { NEXT } from '../play.ts';
import type { Activity } from '../writer.ts';

export const IDLE_NODES: Activity = {
  settings: () => ['cluster scale=tasks types=c7g.large,c7g.4xlarge,c7g.8xlarge max=3 vcpus=48 idle=3m surge=100'],
  phases: ['launch', 'resize', 'task-start'],
  stories: 1,
  episodes: {
    'an idle and a busy node make way for one task': (w) => [
      '1s submit cpus=16 work=5m',
      '1m submit cpus=16 work=4m',
      '2m10s break how=boot for=2m',
      '2m10s submit cpus=16 work=10s',
      `${w.at(3)} submit cpus=32 work=10s priority=9`,
    ],
    'the minimum rises while idle nodes have all vCPUs': (w) => [
      '1s submit cpus=32 work=40s',
      '1s submit cpus=16 work=40s',
      `${w.at(1.7)} scale min=3`,
      NEXT,
      '0s deploy tasks=good',
      NEXT,
      '0s scale min=0',
    ],
    'a small idle node holds the last slot': (w) => [
      '0s scale max=2',
      '1s submit cpus=32 work=4m',
      '1s submit cpus=2 work=10s',
      '30s scale min=2',
      `${w.at(1.5)} submit count=${w.integer(2, 3)} cpus=16 work=30s`,
      '4m scale min=0 max=3',
    ],
    'a removed slot is busy while a kept one is idle': (w) => [
      '0s scale min=1',
      '1s submit cpus=2 work=3m',
      '1m submit cpus=16 work=4m',
      `${w.at(1.8)} scale max=1`,
      '6m scale min=0 max=3',
    ],
    'the minimum rises while a large node does not boot': (w) => [
      '1s submit cpus=16 work=4m',
      '1m break type=c7g.8xlarge how=boot for=3m',
      '1m submit cpus=20 work=10s',
      `${w.at(1.7)} scale min=3`,
      '4m scale min=0',
    ],
  },
};

export const GPUS: Activity = {
  settings: () => ['cluster scale=tasks types=c7i.large,g4dn.xlarge,g6.xlarge max=3 max-disk=100'],
  phases: ['launch', 'resize', 'task-start'],
  stories: 1,
  episodes: {
    'only nodes with GPUs have capacity for a long queue without them': (w) => [
      `0s shortage type=c7i.large ${w.lasting(6, 7)}`,
      `1s submit singles count=${w.integer(51, 54)} cpus=1 work=1s`,
    ],
    'a model has no capacity': (w) => [
      `0s shortage type=g6.xlarge ${w.lasting(6, 7)}`,
      '1s submit gpus=L4:1 disk=50GiB work=10s',
    ],
    'a task without a GPU comes to a node with one': (w) => [
      '1s submit gpus=1 cpus=1 work=3m',
      `${w.at(1)} submit cpus=1 work=${w.integer(1, 3)}m`,
    ],
    'no node can suspend a task': (w) => [
      'cluster criu=fails',
      '1s submit id=frozen cpus=1 work=1m suspend',
      `${w.at(12)} cancel id=frozen`,
    ],
  },
};

export const WATCHED_REPLICAS: Activity = {
  settings: () => ['cluster nodes=2 boot-timeout=3m replicas=2,1 singleton=plain bake=3m alarms=other', 'aws stages=1'],
  phases: ['trial', 'baking', 'rollback'],
  stories: 1,
  episodes: {
    'services and replicas fail in the bake time': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('baking')} crash-loop of=web all`,
      `${w.when('baking')} crash-loop of=alpha all`,
    ],
    'the alarms stay unreadable': (w) => [
      `${w.at()} outage of=cloudwatch ${w.lasting(15, 16)}`,
      `${w.at()} deploy web=good`,
    ],
    'the holder of a lock is stopped': (w) => [`${w.at(3)} interrupt singleton stops silent notice=0s`],
    'a version fails while it has the singleton, and an old node is left': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('version-proven', 0, 0)} shortage for=2m`,
      `${w.when('version-proven', 50, 60)} alarm name=other for=1m`,
    ],
  },
};

export const OLD_NODES: Activity = {
  settings: () => ['cluster nodes=2 timeouts=short age=44m', 'aws reconcile=2m iam fleetLaunchTemplateKeys=absent'],
  phases: ['launch', 'draining'],
  stories: 1,
  episodes: {
    'nodes grow old in an outage, a shortage, and a broken move, and then meet a sick peer and an update': (w) => [
      `${w.at()} database-down ${w.lasting(7, 8)}`,
      `${w.at(10)} shortage zone=a for=5m`,
      `${w.at(10)} shortage zone=c for=5m`,
      `${w.at(10)} interrupt slot=0`,
      `${w.at(22)} break how=exits for=14m`,
      `${w.at(22)} avoid-zone zone=b for=12m`,
      `${w.at(39)} pause ${w.lasting(12, 13)}`,
      `${w.at(44)} crash slot=0`,
      `${w.at(44)} when boot +0s stall of=web it`,
      `${w.at(48)} deploy web=good`,
    ],
  },
};

export const ONE_POOL: Activity = {
  settings: () => ['cluster nodes=2 zones=a types=c7g.large web tasks=1 task-wait=1m', 'aws reconcile=2m'],
  phases: ['launch', 'draining'],
  stories: 1,
  episodes: {
    'the base grows while only a later slot is On-Demand, and then such nodes get a second zone': (w) => [
      `${w.at()} shortage spot for=3m`,
      `${w.at(0.1)} interrupt slot=1`,
      `${w.at(27)} deploy base=1`,
      `${w.at(w.integer(35, 37))} deploy base=0`,
      NEXT,
      '0s deploy zones=a,b',
      '2m scale nodes=3',
      `5m shortage spot ${w.lasting(6, 7)}`,
      '5m crash slot=0',
      '8m crash slot=1',
      '12m drain on-demand all',
      NEXT,
      '0s scale nodes=2',
      '0s deploy zones=a',
    ],
    'tasks outlast the wait of a replaced node': (w) => [
      `1s submit count=2 cpus=1 work=${w.integer(5, 6)}m`,
      `${w.at(1)} replace`,
    ],
    'a node cannot deregister': (w) => [
      `${w.at()} outage of=elb ${w.lasting(1, 2.5)}`,
      `${w.at()} ${w.pick('interrupt', 'drain')}`,
    ],
  },
};
