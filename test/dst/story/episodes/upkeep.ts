/** Episodes of what the functions do for a cluster, and of work that has to wait for tasks. */
import { NEXT } from '../play.ts';
import type { Activity } from '../writer.ts';

export const UPKEEP: Activity = {
  settings: () => ['cluster nodes=1 timeouts=short on-demand-after=1 alarms=other', 'aws reconcile=2m stages=1'],
  phases: ['launch', 'draining'],
  stories: 1,
  episodes: {
    'a return to Spot is refused, and then meets a deadline': (w) => [
      `${w.at()} shortage spot ${w.lasting(35, 36)}`,
      `${w.at(0.1)} interrupt all`,
      `${w.at(34)} press all ${w.lasting(8, 9)}`,
    ],
    'strangers leave nodes and volumes in a pause': (w) => [
      `${w.at()} pause for=16m`,
      `${w.at()} orphan snapshot`,
      `${w.at(0.1)} orphan snapshot`,
      `${w.at(0.2)} orphan snapshot`,
      `${w.at(1)} orphan`,
      `${w.at(1)} stray slot=4`,
      `${w.at(2)} untag slot=4`,
      `${w.at(5.5)} stray slot=5`,
    ],
    'a node on trial hangs with its older node': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('serving', 5, 10)} freeze all ${w.lasting(13.5, 14)}`,
    ],
    'EC2 rejects the former version for a lost node': (w) => [
      `${w.at()} lock by=policy ${w.lasting(1, 2)}`,
      `${w.at()} crash all`,
      `${w.at()} deploy web=good`,
    ],
    'a standby node is refused long before an interruption': (w) => [
      `${w.at()} shortage spot for=1m`,
      `${w.at()} warn`,
      `${w.at(4)} interrupt`,
    ],
    'new nodes are stopped before they serve': (w) => [
      `${w.at()} break how=stalls for=2m`,
      `${w.at()} drain`,
      `${w.at(1)} drain staying`,
      `${w.at(1.9)} drain staying`,
    ],
    'a warning meets an update': (w) => [`${w.at()} deploy web=good`, `${w.when('trial')} warn all`],
    "an alarm meets a user's rollback": (w) => [
      `${w.at()} deploy web=good`,
      NEXT,
      '0s rollback',
      `${w.at(0.5)} alarm name=other ${w.lasting(2, 3)}`,
    ],
    'a version returns during the trial of its rollback': (w) => [
      `${w.at()} deploy web=good`,
      NEXT,
      '0s rollback',
      '0s when launch +0s when boot +0s freeze it for=50s',
      `0s when trial +${w.integer(25, 30)}s redeploy`,
    ],
    'a warning and an interruption meet an account that is not verified': (w) => [
      `${w.at()} lock by=verification ${w.lasting(1, 1.5)}`,
      `${w.at()} warn`,
      `${w.at(0.3)} interrupt`,
    ],
    'the only node is interrupted while its standby node starts': (w) => [
      `${w.at()} warn`,
      `${w.when('launch', 0, 0)} interrupt serving`,
    ],
    'its standby node is lost in the boot': (w) => [`${w.at()} warn`, `${w.when('launch', 0, 0)} crash it seen=0s`],
  },
};

export const ALIKE_NODES: Activity = {
  settings: () => ['cluster scale=tasks types=c6g.large,c7g.large tasks=1 min=1 max=2 idle=20s criu=works'],
  phases: ['launch', 'resize', 'task-start'],
  stories: 1,
  episodes: {
    'a suspended task needs the same CPU': (w) => ['1s submit cpus=1 work=3m suspend', `${w.at(1)} interrupt busy`],
    'a kept node becomes idle before a removed one': (w) => [
      '1s submit cpus=1 work=3m',
      '1s submit cpus=1 work=4m',
      `${w.at(1.2)} scale max=1`,
      '5m scale max=2',
    ],
  },
};
