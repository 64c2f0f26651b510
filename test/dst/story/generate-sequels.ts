/** The second part of a service's story in generate-phases.ts. It meets whatever the first part has left behind. */
import type { Lines, Writer } from './writer.js';

const repeated = (w: Writer, times: number, minutes: number, command: string): string[] =>
  Array.from({ length: times }, (_, index) => `${w.at(index * minutes)} ${command}`);

export const SEQUELS: Readonly<Record<string, Lines>> = {
  'each new node is at risk': (w) => [
    'cluster rebalance=replace',
    ...repeated(w, w.integer(4, 5), 2, 'warn slot=0 all'),
  ],
  'a rollback overtakes a batch': (w) => [
    'cluster surge=100',
    `${w.at()} deploy web=good`,
    `${w.when('trial', 30, 58)} rollback`,
  ],
  'the spec and the records are lost': (w) => [
    `${w.at()} delete-spec ${w.lasting(0.5, 2)}`,
    `${w.at(4)} delete-records`,
  ],
  'a standby node falls ill': (w) => [`${w.at()} warn spot`, `${w.when('serving', 5, 30)} crash-loop of=web it`],
  'a workload keeps hanging': (w) => repeated(w, w.integer(3, 4), 2, 'sicken hung slot=0'),
  'a deadline meets the return to Spot': (w) => [
    'cluster surge=100',
    `${w.at()} shortage spot for=3m`,
    `${w.at(0.1)} interrupt all`,
    `${w.at(30)} press ${w.lasting(7, 9)}`,
  ],
  'a replica fails on a new node': (w) => [
    'cluster replicas=4,1',
    `${w.at()} interrupt spot`,
    `${w.when('serving', 0, 0)} ${w.pick('stall', 'crash-loop')} of=alpha it`,
  ],
  'a version does not boot': (w) => [`${w.at()} deploy ${w.pick('template', 'image')}=boot`],
  'the load balancer refuses a version, and a node falls ill': (w) => [
    `${w.at()} deploy web=pages`,
    `${w.when('trial', 0, 60)} crash-loop of=web slot=0 sound`,
  ],
  'no node starts outside an avoided zone': (w) => [
    `${w.at()} warn zone=a all`,
    `${w.at()} break how=${w.pick('exits', 'boot')} ${w.lasting(5, 12)}`,
    `${w.at(0.5)} avoid-zone zone=a`,
  ],
  'a node that should leave hangs': (w) => [`${w.at()} freeze slot=1 ${w.lasting(14, 20)}`, `${w.at()} replace slot=1`],
  'a node is lost while all pools change': (w) => [
    `${w.at()} deploy ${w.pick('types=r7g.large', 'zones=c types=r7g.large')}`,
    `${w.when('trial', 0, 30)} interrupt slot=1`,
  ],
  'a node drains without EC2': (w) => [`${w.at()} outage of=ec2 ${w.lasting(5, 8)}`, `${w.at(0.2)} drain`],
  'a partition lasts': (w) => [`${w.at()} partition ${w.lasting(7, 12)}`],
  'an outage ends during the test of a canary': (w) => [`${w.at()} sicken all for=${w.pick(5, 5, 8)}m`],
  'a failed version gets no second node': (w) => [
    `${w.at()} deploy web=exits`,
    `${w.when('trial', 0, 30)} shortage ${w.lasting(13, 15)}`,
  ],
};
