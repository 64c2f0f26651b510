/** Episodes in which new nodes keep failing, and in which a cluster has as many nodes as it may. */
import type { Activity } from '../writer.ts';

export const FAILING_SERVICE: Activity = {
  settings: () => ['cluster nodes=4 boot-timeout=3m', 'aws reconcile=2m'],
  phases: ['launch', 'draining'],
  stories: 1,
  episodes: {
    'no new node becomes healthy': (w) => [
      `${w.at()} break how=${w.pick('stalls', 'hangs')} ${w.lasting(16, 20)}`,
      `${w.at(0.1)} interrupt all`,
    ],
    'all nodes are warned during a scale-in': (w) => [
      `${w.at()} pause for=4m`,
      `${w.at()} scale nodes=${w.integer(2, 3)}`,
      `${w.at(3.2)} warn all`,
      `${w.at(5)} scale nodes=4`,
    ],
  },
};

export const FAILING_WORKERS: Activity = {
  settings: () => ['cluster scale=tasks tasks=1 max=5 idle=20s boot-timeout=3m', 'aws reconcile=2m'],
  phases: ['launch', 'resize'],
  stories: 1,
  episodes: {
    'no new worker starts': (w) => [
      `0s break how=${w.pick('stalls', 'hangs', 'boot')} ${w.lasting(18, 22)}`,
      '1s submit count=5 cpus=1 work=2m',
    ],
    'a task fails again and again': () => ['1s submit cpus=1 work=10s fails=1 retries=3'],
  },
};

export const FULL_CLUSTER: Activity = {
  settings: () => ['cluster nodes=2 boot-timeout=3m', 'aws reconcile=2m'],
  phases: ['launch', 'draining'],
  stories: 1,
  episodes: {
    'a sick node waits for the node that stands in for it': (w) => [
      `${w.at()} sicken slot=0`,
      `${w.at(0.5)} scale nodes=1`,
      `${w.at(16)} scale nodes=2`,
    ],
    'failed nodes cannot be terminated': (w) => [
      `${w.at()} protect for=65m`,
      `${w.at()} break how=hangs for=60m`,
      `${w.at(0.1)} interrupt all`,
    ],
  },
};
