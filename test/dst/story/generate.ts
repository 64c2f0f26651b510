/**
 * Writes the story of a seed. Each seed switches on a random subset of all features and faults, and uses only those.
 * With everything on at once, faults would hide each other: see Groce et al., "Swarm Testing" (ISSTA 2012).
 */
import { UNVERIFIED_BEHAVIOR } from '@synkti/aws/behavior';
import { MINUTE_MS } from '@synkti/core/units';
import { Dice, words } from './dice.ts';
import { calmStory } from './generate-calm.ts';
import { withDefaults } from './generate-defaults.ts';
import { mixedStory } from './generate-mixed.ts';
import { narrowStory } from './generate-narrow.ts';
import { withOnDemand } from './generate-on-demand.ts';
import { optionsLine } from './generate-options.ts';
import { phaseStory } from './generate-phases.ts';
import { withPreparations } from './generate-preparations.ts';
import { rareLines } from './generate-rare.ts';
import { withRequests } from './generate-requests.ts';
import { taskLines } from './generate-tasks.ts';
import { isSetupLine, type Story } from './play.ts';
import { timeIn, timeText } from './words.ts';

/** What the first lines have decided. */
export interface Shape {
  readonly scale: 'never' | 'load' | 'tasks';
  readonly hasWeb: boolean;
  readonly hasTasks: boolean;
  readonly hasSchedule: boolean;
  readonly types: 'two' | 'mixed' | 'gpus';
  readonly hasSingleton: boolean;
  readonly hasReplicas: boolean;
  readonly hasCriu: boolean;
  /** Commands come until this time. */
  readonly stormMs: number;
}

const GROUPS: readonly (readonly string[])[] = [
  ['interrupt', 'crash', 'freeze', 'restart', 'warn', 'press', 'partition', 'weather', 'cut-off', 'outage'],
  ['no spot', 'empty zone', 'empty size', 'quota'],
  ['broken subnet', 'sicken', 'database', 'replace'],
  ['good release', 'bad release', 'rollback', 'pools', 'replicas'],
  ['scale', 'load', 'pause', 'avoid-zone', 'drain', 'replace', 'cancel', 'retry'],
];

/** One seed in this many has only the stories of generate-mixed.ts. */
const MIXED_PERIOD = 24;

export const generate = (seed: number): Story =>
  seed % MIXED_PERIOD === 4 && narrowStory(seed) === null
    ? mixedStory(seed)
    : withDefaults(seed, withPreparations(seed, storyOf(seed)));

function storyOf(seed: number): Story {
  const narrow = calmStory(seed) ?? phaseStory(seed) ?? narrowStory(seed);
  if (narrow !== null) return narrow;
  const dice = new Dice(seed);
  const hasTasks = dice.chance(0.5);
  const scale = hasTasks ? dice.pick('tasks', 'tasks', 'tasks', 'never') : dice.pick('never', 'never', 'load');
  const hasSchedule = scale !== 'never' && dice.chance(scale === 'load' ? 0.5 : 0.1);
  const shape: Shape = {
    scale,
    hasTasks,
    hasSchedule,
    hasWeb: !hasTasks || dice.chance(scale === 'never' ? 0.4 : 0.1),
    types: !hasTasks
      ? 'two'
      : scale === 'never'
        ? dice.pick('two', 'two', 'gpus')
        : dice.pick('mixed', 'mixed', 'mixed', 'mixed', 'two', 'gpus'),
    hasSingleton: !hasTasks && dice.chance(0.25),
    hasReplicas: !hasTasks && dice.chance(0.2),
    hasCriu: hasTasks && dice.chance(0.15),
    stormMs: (hasSchedule ? 25 : dice.pick(3, 5, 8, 8, 15)) * MINUTE_MS,
  };
  const setup = [clusterLine(dice, shape), optionsLine(seed, shape), awsLine(dice, shape)].filter(
    (line) => line !== 'cluster',
  );
  const events = eventsOf(dice, shape);
  // Most faults lie between two or three features. So a seed takes a few kinds from one or two groups, and rarely others.
  const groups = [dice.pick(...GROUPS), dice.pick(...GROUPS)];
  const share = dice.pick(0, 0.05, 0.25);
  const enabled = Object.entries(events).flatMap(([kind, event]) => {
    const isFavored = groups.some((group) => group.includes(kind));
    return event !== false && dice.chance(isFavored ? 0.45 : share) ? event : [];
  });
  const timed: [number, string][] = hasTasks ? taskLines(dice, shape) : [];
  for (const event of [...enabled, ...enabled.filter(() => dice.chance(0.4))]) {
    // Faults that are there from the start, and faults that come close together, are the most telling ones.
    const nearMs = timed.length > 0 && dice.chance(0.4) ? dice.pick(...timed)[0] + dice.ms(0, 90) : null;
    const line = event();
    const isFirst = dice.chance(/^(shortage|quota|break)/.test(line) ? 0.4 : 0.1);
    const atMs = isFirst ? 0 : (nearMs ?? dice.ms(20, shape.stormMs / 1_000));
    const moment = dice.pick(
      'launch',
      'serving',
      'draining',
      scale === 'never' ? 'launch' : 'resize',
      scale === 'tasks' ? 'cordon' : 'serving',
    );
    const waits = !line.startsWith('when') && dice.chance(0.3);
    timed.push([atMs, words(waits && `when ${moment} +${timeText(dice.ms(0, 30))}`, line)]);
    // A handover is short, so a fault at a random time would rarely meet the new node.
    if (/^(deploy|replace|warn|avoid-zone|interrupt|drain)/.test(line) && dice.chance(0.25)) {
      const fault = dice.pick(shape.hasWeb ? 'sicken it' : 'restart it', 'crash it', 'interrupt it');
      timed.push([atMs, `when serving +${timeText(dice.ms(0, 30))} ${fault}`]);
    }
  }
  if (scale === 'load' && (!hasSchedule || dice.chance(0.3))) {
    const requests = dice.integer(5, 40);
    timed.push([0, `load requests=${requests}`]);
    // Random changes of the load are rarely large enough to make a cluster shrink.
    if (requests >= 30) timed.push([shape.stormMs, 'load requests=6']);
  }
  // Some mistakes show only after a long time, for example in the reconciler.
  timed.push([shape.stormMs + (dice.chance(0.1) ? dice.ms(600, 2_700) : 0), 'wait']);
  for (const line of rareLines(seed, shape)) {
    const [time = '', ...command] = line.split(' ');
    if (isSetupLine(line)) setup.push(line);
    else timed.push([timeIn(time), command.join(' ')]);
  }
  const plain = [...setup, ...timed.map(([atMs, line]) => `${timeText(atMs)} ${line}`)];
  const lines = withOnDemand(seed, shape, withRequests(seed, shape, plain));
  const timeOf = (line: string): number => (isSetupLine(line) ? -1 : timeIn(line.slice(0, line.indexOf(' '))));
  return { title: `seed ${seed}`, lines: lines.sort((a, b) => timeOf(a) - timeOf(b)) };
}

function clusterLine(dice: Dice, shape: Shape): string {
  const { scale, hasTasks, hasSchedule, hasWeb, types } = shape;
  const min = hasSchedule ? 0 : scale === 'load' || hasWeb ? 1 : dice.pick(0, 0, 0, 1);
  const nodes = dice.pick(1, 1, 2, 2, 3, 3, 4, 6);
  const scheduled = dice.integer(1, 2);
  return words(
    'cluster',
    scale === 'never' ? `nodes=${nodes}` : `scale=${scale} min=${min} max=${dice.pick(2, 3, 5, 10)}`,
    scale === 'load' && `nodes=${dice.integer(1, 2)}`,
    scale !== 'never' && dice.pick('idle=20s', 'idle=1m', '', ''),
    hasSchedule && `schedule=0m-${dice.integer(4, 8)}m:${scheduled},${dice.integer(16, 24)}m-23h:${scheduled}`,
    types !== 'two' && `types=${types}`,
    types === 'mixed' && dice.chance(0.6) && `vcpus=${dice.pick(32, 32, 34, 48, 96)}`,
    hasTasks && `tasks=${dice.pick(1, 4, 32, 32)}`,
    hasTasks && hasWeb && 'web',
    shape.hasCriu && `criu=${dice.pick('works', 'works', 'fails')}`,
    shape.hasSingleton && `singleton=${dice.pick('plain', 'served')}`,
    !hasTasks && dice.chance(0.2) && 'worker',
    shape.hasReplicas &&
      `replicas=${dice.integer(1, 4)},${dice.integer(1, 4)} replica-memory=${dice.pick(300, 300, 600)}`,
    dice.chance(0.2) && `zones=${dice.pick('a', 'a,b', 'a,b')}`,
    dice.chance(0.15) && `age=${dice.integer(8, 30)}m`,
    dice.chance(0.5) && dice.pick('spot-only', 'on-demand-after=1', 'on-demand-after=2'),
    dice.chance(0.5) && `rebalance=${dice.pick('ignore', 'replace')}`,
    !hasTasks && dice.chance(0.25) && 'timeouts=short',
  );
}

function awsLine(dice: Dice, { types, stormMs, hasTasks }: Shape): string {
  const checksPermissions = types === 'two' && dice.chance(0.3);
  const behavior = Object.entries(UNVERIFIED_BEHAVIOR)
    .filter(([name]) => checksPermissions || /^fleet(Token|Pool)/.test(name))
    .flatMap(([name, values]) => (dice.chance(0.3) ? `${name}=${dice.pick<string>(...values)}` : []));
  return words(
    `aws seed=${dice.seed}`,
    `boot=${dice.integer(1, hasTasks ? 90 : 16)}s`,
    // Some of AWS's own tests wait longer than a minute until a new instance is visible.
    dice.chance(0.4) && `lag=${dice.integer(0, 60)}s`,
    dice.chance(0.4) && 'event-delay=20s lost-events=0.1 doubled-events=0.2',
    types === 'mixed' && dice.chance(0.3) && 'prices=by-name',
    hasTasks && dice.chance(0.5) && `s3-skew=7.3s upload=${dice.pick('50ms', '3s')}`,
    stormMs <= 3 * MINUTE_MS && !hasTasks && dice.chance(0.3) && 'timers=exact',
    hasTasks && new Dice(dice.seed, 'pages').chance(0.2) && 'leases-per-page=3',
    checksPermissions && 'iam',
    ...behavior,
  );
}

/** Each kind of event that suits the cluster, as a function that writes one line. */
function eventsOf(dice: Dice, shape: Shape): Record<string, false | (() => string)> {
  const { scale, hasWeb, hasTasks, types } = shape;
  const zone = (): string => `zone=${dice.pick('a', 'a', 'b', 'c')}`;
  const briefly = (seconds: number): string => `for=${timeText(dice.ms(1, seconds))}`;
  /** Most seeds have faults that last forever. */
  const hasLastingFaults = dice.chance(0.7);
  const lasting = (): string => (hasLastingFaults && dice.chance(0.7) ? '' : briefly(dice.pick(60, 300, 600)));
  /** A fault hits any node, or the one that has just changed. */
  const aimed = (command: string, ...rest: (string | false)[]): string => {
    if (dice.chance(0.35)) {
      const moment = dice.pick('launch', 'serving', 'serving', 'draining', hasTasks ? 'task-start' : 'serving');
      return words(`when ${moment} +${timeText(dice.ms(0, dice.pick(5, 30, 90)))}`, command, 'it', ...rest);
    }
    return words(command, dice.pick('', '', '', '', 'count=2', 'all', 'pool', hasTasks ? 'busy' : ''), ...rest);
  };
  const rate = (name: string, most: number): string | false => dice.chance(0.5) && `${name}=${dice.share(most)}`;
  const first = hasWeb ? 'web' : 'tasks';
  const defect = (): string => dice.pick('exits', 'exits', 'stalls', hasWeb ? 'pages' : 'stalls');
  const otherTypes = {
    two: ['m7g.large', 'c7g.large', 'm7g.large,c7g.large'],
    mixed: ['c7g.large,m7g.xlarge', 'mixed'],
    gpus: ['gpus'],
  };
  return {
    interrupt: () =>
      aimed('interrupt', dice.chance(0.5) && `notice=${dice.pick(60, 20, 5, 0)}s`, dice.chance(0.1) && 'silent'),
    crash: () => aimed('crash', dice.chance(0.2) ? 'hangs' : `seen=${dice.integer(0, 60)}s`),
    freeze: () => aimed('freeze', briefly(hasTasks ? 120 : 20)),
    restart: () => aimed('restart'),
    warn: () => aimed('warn'),
    press: !hasTasks && (() => aimed('press', briefly(60))),
    partition: () => words('partition', `count=${dice.integer(1, 3)}`, briefly(dice.pick(40, 40, 240))),
    weather: () =>
      words(
        'weather',
        ...[rate('loss', 0.2), rate('duplicate', 0.1), rate('slow', 0.1), rate('throttle', 0.5)],
        ...[rate('lost-replies', 0.3), rate('lost-calls', 0.2)],
        ...(hasTasks ? [rate('lost-notes', 0.4), rate('lost-uploads', 0.3), `slowest=${dice.pick(3, 15, 40)}s`] : []),
        briefly(150),
      ),
    'no spot': () => words('shortage spot', dice.chance(0.2) && 'code=MaxSpotInstanceCountExceeded', lasting()),
    'empty zone': () => words('shortage', dice.chance(0.8) && zone(), dice.chance(0.4) && 'spot', lasting()),
    'empty size':
      types === 'mixed' &&
      (() =>
        words(
          `shortage size=${dice.pick('8xlarge', '8xlarge', '4xlarge', 'large')}`,
          dice.chance(0.2) && 'spot',
          lasting(),
        )),
    quota: () =>
      words(
        'quota',
        dice.pick('new-account', `spot=${dice.pick(0, 4, 8, 32)} on-demand=${dice.pick(0, 8, 32)}`),
        lasting(),
      ),
    'broken subnet': () => words('break', zone(), `how=${dice.pick('exits', 'stalls', 'boot')}`, lasting()),
    sicken: hasWeb && (() => aimed('sicken', dice.chance(0.3) && 'hung', dice.chance(0.2) && briefly(300))),
    database: hasWeb && (() => words('database-down', lasting())),
    outage: () => `outage of=${dice.pick('s3', 'ssm', 'ec2', 'elb')} ${briefly(dice.pick(60, 400))}`,
    'cut-off': hasTasks && (() => aimed('cut-off', briefly(180))),

    'good release': () =>
      `deploy ${dice.pick(first, first, 'template', 'image', shape.hasSingleton ? 'solo' : first)}=good`,
    'bad release': () =>
      `deploy ${dice.pick(`${first}=${defect()}`, `${first}=${defect()}`, `${dice.pick('template', 'image')}=${dice.pick('exits', 'boot')}`, shape.hasSingleton ? 'solo=stalls' : `${first}=exits`)}`,
    rollback: () => dice.pick('rollback', `when version-failed +${timeText(dice.ms(10, 120))} rollback`),
    pools: () =>
      words(
        'deploy',
        dice.pick(`types=${dice.pick(...otherTypes[types])}`, `zones=${dice.pick('a,b', 'b,c', 'c', 'a,b,c')}`),
      ),
    replicas: shape.hasReplicas && (() => `deploy replicas=${dice.integer(1, 4)},${dice.integer(1, 4)}`),
    scale: () =>
      scale === 'never'
        ? `scale nodes=${dice.integer(1, 5)} by-hand`
        : dice.pick(
            `scale nodes=${dice.integer(0, 3)} by-hand ${briefly(400)}`,
            `scale max=${dice.integer(2, 6)} by-hand`,
            `scale min=${dice.integer(1, 2)} by-hand`,
          ),
    load: scale === 'load' && (() => `load requests=${dice.integer(5, 60)}`),
    pause: () => words('pause', lasting()),
    'avoid-zone': () => words('avoid-zone', zone(), dice.chance(0.3) && briefly(600)),
    drain: () => aimed('drain'),
    replace: () => 'replace',
    cancel: hasTasks && (() => words('cancel', dice.chance(0.2) && 'dies')),
    retry: hasTasks && (() => 'retry'),
  };
}
