/** Episodes of trials, rollouts, and rollbacks. */
import { words } from '../dice.ts';
import { NEXT } from '../play.ts';
import type { Activity, Writer } from '../writer.ts';

const deploy = (w: Writer, kind = 'good', minutes = 0): string =>
  words(w.at(minutes), `deploy web=${kind}`, w.chance(0.3) && 'template=good');

const PHASES = ['trial', 'version-proven', 'baking', 'version-failed', 'rollback', 'halt'] as const;

export const WATCHED: Activity = {
  settings: (w) => [
    words('cluster nodes=2 boot-timeout=3m', w.sometimes('zones=a', 'zones=a,b', 'spot-only', 'base=1', 'worker')),
    `cluster bake=${w.integer(1, 2)}m alarms=errors,other${w.pick('', ',missing')}`,
    'aws stages=2',
  ],
  phases: PHASES,
  stories: 2,
  episodes: {
    'new nodes fail in a rollback': (w) => [
      deploy(w),
      `${w.when('baking')} alarm name=other for=2m`,
      `${w.when('rollback', 0, 0)} break how=${w.pick('exits', 'stalls', 'boot')} ${w.lasting(15, 17)}`,
    ],
    'a version returns during its rollback': (w) => [
      'aws boot=60s',
      deploy(w),
      `${w.when('baking', 0, 40)} rollback`,
      `${w.when('rollback', 85, 120)} redeploy`,
    ],
    'an alarm outlasts its release': (w) => [
      deploy(w, w.pick('good', 'errors')),
      `${w.when('version-proven')} alarm name=errors ${w.lasting(12, 15)}`,
      `${w.when('rollback', 60, 150)} ${w.pick('redeploy', 'deploy web=good')}`,
    ],
    'a fix comes in an outage': (w) => [
      `${w.at()} sicken all`,
      `${w.at(1)} alarm name=errors ${w.lasting(2, 4)}`,
      deploy(w, 'good', 1.5),
      `${w.at(w.integer(2, 3))} alarm name=other ${w.lasting(7, 9)}`,
    ],
    'a version fails its trial while AWS fails': (w) => [
      deploy(w, 'exits'),
      `${w.when('trial')} outage of=${w.pick('ssm', 'ec2')} ${w.lasting(0.5, 1)}`,
    ],
    'one later node keeps exiting': (w) => [
      deploy(w),
      `${w.when('version-proven', 0, 0)} when boot +0s crash-loop of=web it`,
    ],
    'later nodes fail': (w) => [deploy(w), `${w.when('version-proven', 0, 5)} break how=boot ${w.lasting(14, 16)}`],
    'a slot is empty and AWS fails in the bake time': (w) => [
      deploy(w),
      `${w.when('baking', 0, 0)} shortage ${w.lasting(3, 4)}`,
      `${w.when('baking', 0, 5)} crash`,
      `${w.when('baking', 10, 30)} outage of=${w.pick('ec2', 'ec2', 'ssm', 's3')} ${w.lasting(0.5, 1)}`,
      'cluster spot-only',
    ],
    'an alarm fires while half of the nodes are down': (w) => [
      `${w.at()} sicken slot=0 for=2m`,
      `${w.at(0.2)} deploy web=good`,
      `${w.at(1.5)} alarm name=other ${w.lasting(5, 6)}`,
    ],
  },
};

export const ONE_NODE: Activity = {
  settings: () => [
    'cluster nodes=1 bake=6m boot-timeout=3m alarms=other no-repair spot-only',
    'cluster scale=load metric=requests min=1 max=1',
    'aws stages=1',
    // The first deployment gets no node.
    '0s shortage for=11m',
    '0s when boot +0s interrupt it notice=0s',
  ],
  phases: PHASES,
  stories: 1,
  episodes: {
    'a release fails late': (w) => [deploy(w, 'dies')],
    'a rollout outlasts its deployment, fails, and gets another try': (w) => [
      deploy(w),
      `${w.when('version-proven', 0, 5)} pause ${w.lasting(8, 9)}`,
      `${w.when('version-proven', 0, 0)} outage of=cloudwatch ${w.lasting(1.5, 2)}`,
      `${w.at()} shortage ${w.lasting(7, 7.5)}`,
      `${w.at(14.5)} alarm name=other ${w.lasting(1, 2)}`,
    ],
    'a deployment meets a pause': (w) => [
      `${w.at()} pause ${w.lasting(1, 2)}`,
      deploy(w, 'exits'),
      `${w.at(0.5)} rollback`,
    ],
    'a failed version gets no second node': (w) => [
      deploy(w, 'exits'),
      `${w.when('trial', 0, 30)} shortage ${w.lasting(12, 13)}`,
    ],
    'a version does not boot': (w) => [`${w.at()} deploy ${w.pick('template', 'image')}=boot`],
    'a node on trial is cut off from its record': (w) => [
      `${w.at()} deploy web=stalls`,
      `${w.when('trial', 0, 0)} when trial +5s outage of=s3 ${w.lasting(5.5, 6)}`,
    ],
    'an alarm fires late in a slow fix': (w) => [
      `${w.at()} sicken all`,
      `${w.at()} shortage for=7m`,
      `${w.at(1)} deploy web=good`,
      `${w.at(11.2)} alarm name=other ${w.lasting(4, 5)}`,
    ],
  },
};

export const BATCHES: Activity = {
  settings: () => ['cluster nodes=3 zones=a,b surge=100 bake=2m boot-timeout=3m', 'aws stages=2'],
  phases: PHASES,
  stories: 1,
  episodes: {
    'old and new nodes share an outage': (w) => [
      deploy(w),
      `${w.when('version-proven', 0, 5)} database-down ${w.lasting(9, 11)}`,
    ],
    'a quota refuses a batch, and a zone falls ill in the bake time': (w) => [
      `${w.at()} quota spot=8 on-demand=${w.pick(0, 32, 32)} ${w.lasting(5, 6)}`,
      deploy(w),
      `${w.when('baking', 45, 70)} crash-loop of=web zone=a all`,
    ],
    'a shortage refuses a batch, and a node becomes outdated in the bake time': (w) => [
      deploy(w),
      `${w.when('trial')} shortage ${w.lasting(2, 3)}`,
      `${w.when('baking')} deploy types=m7g.large`,
      NEXT,
      '0s deploy types=m7g.large,c7g.large',
    ],
    'a rollback overtakes a batch': (w) => [
      `aws boot=${w.integer(65, 80)}s`,
      `${w.at()} deploy web=good template=good`,
      `${w.when('version-proven', 0, 0)} when launch +1s rollback`,
    ],
  },
};

const rollBackFailure = (w: Writer): string => `${w.when('version-failed', 30, 90)} rollback`;

export const TRIALS: Activity = {
  settings: (w) => [
    words('cluster nodes=2 zones=a,b boot-timeout=3m', w.sometimes('health=none', 'spot-only', 'worker')),
    // The first version never passes the load balancer's check.
    ...(w.chance(0.5) ? ['0s deploy web=pages', deploy(w, 'good', 1)] : []),
  ],
  phases: ['launch', 'serving', 'draining', 'trial'],
  stories: 2,
  episodes: {
    "the trial of a user's rollback fails": (w) => [
      deploy(w),
      NEXT,
      `0s break how=${w.pick('exits', 'exits', 'boot')} ${w.lasting(6, 8)}`,
      '0s rollback',
    ],
    'a new subnet is broken for a while': (w) => [
      `${w.at()} break zone=c how=exits ${w.lasting(4, 5)}`,
      `${w.at()} shortage zone=b for=80s`,
      `${w.at()} deploy zones=b,c web=good`,
      NEXT,
      '0s deploy zones=c',
      NEXT,
      '0s deploy zones=a,b',
    ],
    'the load balancer refuses a version, and a node falls ill': (w) => [
      deploy(w, 'pages'),
      `${w.when('trial', 0, 60)} crash-loop of=web slot=0 sound`,
      `${w.at(w.integer(7, 9))} rollback`,
    ],
    'a node is lost while all pools change': (w) => [
      `${w.at()} deploy zones=c${w.pick('', ' types=r7g.large')}`,
      `${w.when('trial', 0, 30)} interrupt slot=1`,
      `${w.when('trial', 35, 50)} deploy zones=a,b types=m7g.large,c7g.large`,
    ],
    'a deployment leaves only an avoided zone': (w) => [
      `${w.at()} avoid-zone zone=a for=3m`,
      `${w.at()} deploy zones=a`,
      `${w.at(2)} deploy zones=a,b`,
    ],
    'EC2 refuses an image': (w) => [`${w.at()} deploy image=missing`, rollBackFailure(w)],
    'a failed version stays while a node returns to Spot': (w) => [
      `${w.at()} shortage spot for=2m`,
      `${w.at(0.1)} interrupt`,
      `${w.at(3)} deploy template=boot`,
      `${w.when('version-failed', 30, 60)} scale nodes=2`,
      NEXT,
      '0s rollback',
    ],
    'the former version cannot fill a slot': (w) => [
      `${w.at()} break how=boot ${w.lasting(5, 7)}`,
      `${w.at()} crash slot=1`,
      deploy(w, 'good', 0.5),
    ],
    'the spec and the records are lost': (w) => [
      deploy(w, 'exits'),
      `${w.when('version-failed')} delete-spec ${w.lasting(0.5, 2)}`,
      `${w.at(8)} rollback`,
      `${w.at(10)} delete-records`,
    ],
    'a version is accepted while an old node still boots': (w) => [
      `${w.at()} deploy web=good`,
      `${w.when('trial', 20, 20)} crash slot=1`,
      `${w.when('trial', 21, 21)} when boot +0s stall of=web it`,
    ],
  },
};
