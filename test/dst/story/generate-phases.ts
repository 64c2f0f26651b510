import type { Moment } from '../world/moments.js';
import { words } from './dice.js';
import { SEQUELS } from './generate-sequels.js';
import type { Story } from './play.js';
import { isSetupLine } from './play.js';
import { type Lines, Writer } from './writer.js';

/** The seeds with these remainders have such a story. */
const PERIOD = 12;
const REMAINDERS = [0, 3, 6, 9, 10];

interface Activity {
  readonly settings: Lines;
  readonly phases: readonly Moment[];
  readonly twists: Readonly<Record<string, Lines>>;
}

const deploy = (w: Writer, kind = 'good', minutes = 0): string =>
  words(w.at(minutes), `deploy web=${kind}`, w.chance(0.3) && 'template=good');

const serviceSettings = (w: Writer): string =>
  words(
    `cluster nodes=${w.integer(2, 4)}`,
    w.chance(0.3) && `surge=${w.pick(25, 50, 100)}`,
    w.chance(0.7) && `boot-timeout=${w.pick(3, 4)}m`,
    w.chance(0.3) && w.pick('zones=a', 'zones=a,b', 'health=none', 'spot-only', 'base=1', 'worker', 'replicas=1,2'),
  );

const RELEASE: Activity = {
  settings: (w) => [serviceSettings(w), `cluster bake=${w.integer(1, 4)}m alarms=errors,other`, 'aws stages=3'],
  phases: ['trial', 'version-proven', 'baking', 'version-failed', 'rollback', 'halt'],
  twists: {
    'new nodes fail in a rollback': (w) => [
      'cluster boot-timeout=3m',
      deploy(w),
      `${w.when('baking')} ${w.pick('alarm name=other for=2m', 'rollback')}`,
      `${w.when('rollback', 0, 0)} break how=${w.pick('exits', 'stalls', 'boot')} ${w.lasting(12, 16)}`,
    ],
    'a version returns during its rollback': (w) => [
      'aws boot=60s',
      deploy(w),
      `${w.when('baking', 0, 40)} rollback`,
      `${w.when('rollback', 85, 120)} redeploy`,
    ],
    'an alarm outlasts its release': (w) => [
      deploy(w, w.pick('good', 'errors')),
      `${w.when('version-proven')} alarm name=errors ${w.chance(0.7) ? '' : w.lasting(3, 6)}`.trim(),
      `${w.when('rollback', 60, 150)} ${w.pick('redeploy', 'deploy web=good', 'deploy web=errors')}`,
    ],
    'a fix comes in an outage': (w) => [
      // An outage in the first bake time would leave no version with which an alarm could compare the fix.
      'cluster bake=1m',
      ...(w.chance(0.8) ? ['cluster scale=load nodes=3 min=3 max=3'] : []),
      `${w.at()} sicken all`,
      deploy(w, 'good', 1.5),
      `${w.at(w.integer(2, 4))} alarm name=other ${w.lasting(8, 12)}`,
    ],
    'old and new nodes share an outage': (w) => [
      'cluster nodes=5 surge=34',
      deploy(w),
      `${w.when('version-proven', 10, 40)} database-down ${w.lasting(2, 5)}`,
    ],
    'later nodes fail': (w) => [
      'cluster nodes=3 surge=25 boot-timeout=3m',
      deploy(w),
      `${w.when('version-proven', 0, 5)} break how=${w.pick('boot', 'boot', 'boot', 'exits')} ${w.lasting(15, 20)}`,
    ],
    'a zone falls ill in the bake time': (w) => [
      'cluster nodes=4 zones=a,b bake=4m',
      deploy(w),
      `${w.when('baking', 45, 90)} ${w.pick('sicken', 'crash-loop of=web')} zone=${w.pick('a', 'b')} all`,
    ],
    'a release fails late': (w) => [
      words(`cluster bake=6m nodes=${w.pick(1, 1, 2)}`, w.chance(0.3) && 'no-repair'),
      deploy(w, w.pick('dies', 'crashes')),
    ],
    'EC2 refuses a batch': (w) => [
      'cluster nodes=4 surge=100',
      `${w.at()} quota spot=${w.pick(10, 12)} on-demand=${w.pick(0, 32, 32)}`,
      deploy(w),
    ],
    'a rollout outlasts its deployment': (w) => [
      'cluster nodes=2',
      'aws stages=1',
      deploy(w),
      `${w.when('version-proven', 0, 5)} ${w.pick('outage of=cloudwatch', 'shortage', 'pause')} ${w.lasting(14, 16)}`,
      `${w.at(15)} alarm name=other ${w.lasting(3, 8)}`,
    ],
  },
};

const ILLNESS: Activity = {
  settings: (w) => [serviceSettings(w)],
  phases: ['canary', 'canary-admitted', 'repair', 'draining'],
  twists: {
    'each node has a local defect': (w) => [
      `cluster nodes=${w.integer(4, 5)}`,
      `${w.at()} ${w.pick('sicken', 'sicken disk', 'sicken disk', 'crash-loop of=web')} all`,
    ],
    'a dependency is down': (w) => [
      'cluster boot-timeout=3m',
      `${w.at()} database-down ${w.lasting(12, 24)}`,
      ...(w.chance(0.4) ? [`${w.at(1)} replace`] : []),
    ],
    'a canary falls ill after its test': (w) => [
      'cluster nodes=2',
      `${w.at()} sicken all`,
      `${w.when('canary-admitted', 25, 40)} sicken it`,
    ],
    'a canary waits for capacity and meets a fix': (w) => [
      'cluster boot-timeout=3m',
      `${w.at()} sicken all`,
      `${w.at()} shortage ${w.lasting(7, 9)}`,
      `${w.when('canary', 0, 60)} deploy web=good`,
    ],
  },
};

const PLACES: Activity = {
  settings: (w) => [serviceSettings(w)],
  phases: ['launch', 'serving', 'draining', 'trial'],
  twists: {
    'a new subnet is broken': (w) => [
      'cluster nodes=3 zones=a,b',
      `${w.at()} break zone=c how=${w.pick('exits', 'stalls', 'boot')}`,
      `${w.at()} deploy zones=b,c web=good`,
    ],
    'the account refuses launches': (w) => [
      `${w.at()} lacks families=${w.pick('m7g', 'c7g')}`,
      words(
        w.at(),
        `lock by=${w.pick('verification', 'free-plan', 'policy')}`,
        w.chance(0.5) && 'per-pool',
        w.lasting(2, 7),
      ),
      `${w.at(0.1)} ${w.pick('interrupt', 'crash', 'interrupt all')}`,
    ],
  },
};

const SIZES: Activity = {
  settings: (w) => [`cluster scale=tasks types=c7g.large,c7g.8xlarge max=${w.integer(3, 5)} idle=1m`],
  phases: ['launch', 'resize', 'cordon', 'task-start', 'postponement'],
  twists: {
    'a size has no Spot capacity': (w) => [
      'cluster types=mixed max=4',
      `0s shortage spot size=${w.pick('4xlarge', '8xlarge')}`,
      '0s shortage spot size=8xlarge',
      `1s submit id=many count=${w.integer(7, 8)} cpus=4 work=4m`,
    ],
    'a size does not boot': (w) => [
      `0s break type=c7g.8xlarge how=boot ${w.lasting(8, 12)}`,
      '1s submit id=small cpus=1 work=12m',
      `${w.at()} submit id=large cpus=16 work=1m`,
    ],
    'the limits shrink under tasks': (w) => [
      words('cluster max=4 vcpus=70 surge=50', w.chance(0.5) && 'base=1 min=1'),
      `1s submit id=large count=2 cpus=32 work=8m ${w.pick('abrupt', 'checkpoint=1m')}`,
      '1s submit id=small count=2 cpus=2 work=6m',
      `${w.at()} scale max=${w.integer(1, 2)}`,
      `${w.at(1)} deploy tasks=good`,
    ],
    'a task needs more than the base leaves': (w) => [
      `cluster base=1 min=1 max=${w.pick(1, 1, 2)} vcpus=32`,
      `1s submit id=small cpus=1 work=${w.integer(1, 6)}m`,
      `${w.at()} submit id=large cpus=32 work=2m`,
    ],
    'the only worker is lost': (w) => [
      'cluster boot-timeout=3m criu=fails',
      `1s submit id=small cpus=1 work=6m checkpoint=1m`,
      '1s submit id=frozen cpus=1 work=1m suspend',
      `${w.at()} cut-off all ${w.lasting(8, 10)}`,
      `${w.at(0.5)} restart all`,
    ],
    'only one size gets Spot capacity back': (w) => [
      '0s shortage spot size=8xlarge',
      `0s shortage spot size=large ${w.lasting(8, 20)}`,
      '1s submit id=large cpus=32 work=85m checkpoint=10m',
      `${w.at()} submit id=small cpus=2 work=82m checkpoint=10m`,
    ],
    'an update waits for long tasks': (w) => [
      'cluster types=c7g.large,c7g.xlarge surge=100 max=4',
      `1s submit id=long count=2 cpus=4 work=${w.integer(14, 18)}m abrupt`,
      `${w.at()} deploy tasks=good`,
      `${w.when('postponement', 30, 120)} submit id=more count=${w.integer(1, 3)} cpus=4 work=8m`,
    ],
  },
};

const TWISTS = [RELEASE, ILLNESS, PLACES, SIZES].flatMap((activity) =>
  Object.values(activity.twists).map((twist) => ({ activity, twist })),
);

const anyFault = (w: Writer): string =>
  w.pick(
    ...['interrupt', 'crash', 'restart', 'drain', 'warn', 'replace'],
    `redeploy back=${w.integer(1, 2)}`,
    `partition ${w.lasting(0.5, 1)}`,
    `${w.pick('shortage', 'shortage spot', 'pause', 'outage of=s3')} ${w.lasting(1, 3)}`,
  );

const inTurn = (twists: Activity['twists'], turn: number): Lines =>
  Object.values(twists)[turn % Object.keys(twists).length] as Lines;

/** Returns null for most seeds. */
export function phaseStory(seed: number): Story | null {
  const place = REMAINDERS.indexOf(seed % PERIOD);
  const turn = Math.floor(seed / PERIOD) * REMAINDERS.length + place;
  const chosen = place < 0 ? undefined : TWISTS[turn % TWISTS.length];
  if (chosen === undefined) return null;
  const { activity, twist } = chosen;
  // The first version has been accepted after three minutes.
  const w = new Writer(seed, 'phases', 3);
  const lines = [`aws seed=${seed} boot=${w.integer(1, 30)}s`, ...activity.settings(w), ...twist(w)];
  const faults = Array.from(
    { length: w.pick(0, 0, 1, 2) },
    () => `${w.when(w.pick(...activity.phases), 0, 60)} ${anyFault(w)}`,
  );
  const sequel = activity === SIZES ? [] : inTurn(SEQUELS, turn)(new Writer(seed, 'sequel', 28));
  return {
    title: `seed ${seed}`,
    lines: [...sequel.filter(isSetupLine), ...lines, ...faults, ...sequel.filter((line) => !isSetupLine(line))],
  };
}
