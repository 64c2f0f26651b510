/** Stories with few features and with faults that pass. They must end much sooner than the general bounds demand. */
import { UNVERIFIED_BEHAVIOR } from '@synkti/aws/behavior';
import { MINUTE_MS } from '@synkti/core/units';
import { Dice, words } from './dice.ts';
import type { Story } from './play.ts';
import { timeIn, timeText } from './words.ts';

/** Returns null for most seeds. */
export function narrowStory(seed: number): Story | null {
  const title = `seed ${seed}`;
  const [alone, sizes] = [new Dice(seed, 'agents alone'), new Dice(seed, 'sizes')];
  if (alone.chance(0.03)) return { title, lines: [...generateLosses(seed).lines, ...featureLines(alone)] };
  return sizes.chance(0.015) ? { title, lines: sizeLines(sizes) } : null;
}

const someTime = (dice: Dice): string => timeText(dice.ms(25, 100));
const several = (count: number, line: () => string): string[] => Array.from({ length: count }, line);

/**
 * A plain service that loses nodes, messages, and calls for 100 seconds. No reconciler hides a mistake of its agents: see
 * checks/healing.ts. Nodes of every release can play it.
 */
export function generateLosses(seed: number): Story {
  const dice = new Dice(seed);
  const briefly = (seconds: number): string => `for=${timeText(dice.ms(1, seconds))}`;
  const rate = (name: string, most: number): string | false => dice.chance(0.5) && `${name}=${dice.share(most)}`;
  const interrupt = (): string =>
    words(
      `interrupt spot notice=${dice.pick(120, 60, 20, 5, 0)}s`,
      dice.chance(0.25) && 'count=2',
      dice.chance(0.1) && 'silent',
    );
  const crash = (): string => `crash ${dice.chance(0.2) ? 'hangs' : `seen=${dice.integer(0, 60)}s`}`;
  const events = [
    ...[interrupt, interrupt, interrupt, interrupt, interrupt, interrupt, crash, crash],
    () => `freeze ${briefly(20)}`,
    () => 'restart',
    () => 'warn',
    () => `press ${briefly(60)}`,
    () => `partition count=${dice.integer(1, 3)} ${briefly(40)}`,
    () =>
      words(
        'shortage',
        dice.chance(0.6) && 'spot',
        dice.chance(0.5) && 'code=MaxSpotInstanceCountExceeded',
        briefly(75),
      ),
    () => dice.pick('deploy template=good', `scale nodes=${dice.integer(1, 8)}`, `pause ${briefly(45)}`),
  ];
  const lines = [
    words(
      `cluster nodes=${dice.integer(3, 6)} timeouts=short rebalance=${dice.pick('ignore', 'standby', 'replace')}`,
      dice.pick('spot-only', 'on-demand-after=1', 'on-demand-after=2', 'on-demand-after=3'),
    ),
    `aws seed=${seed} boot=${dice.integer(1, 16)}s lag=${dice.integer(0, 60)}s functions=requests`,
    words(
      '20s weather',
      ...[rate('loss', 0.2), rate('duplicate', 0.1), rate('slow', 0.1), rate('throttle', 0.5)],
      ...[rate('lost-replies', 0.3), rate('lost-calls', 0.2), 'for=80s'],
    ),
    ...several(dice.integer(2, 7), () => `${someTime(dice)} ${dice.pick(...events)()}`),
    ...Object.entries(UNVERIFIED_BEHAVIOR).flatMap(([name, values]) =>
      /^fleet(Token|Pool)/.test(name) && dice.chance(0.5) ? `aws ${name}=${dice.pick<string>(...values)}` : [],
    ),
  ];
  return { title: `losses ${seed}`, lines };
}

/** What only nodes of this release can do during such losses. */
function featureLines(dice: Dice): string[] {
  const replicas = (): string => `replicas=${dice.integer(1, 4)},${dice.integer(1, 4)}`;
  const load = (): string => `load requests=${dice.integer(5, 60)}`;
  const features = [
    () => [`cluster ${replicas()} replica-memory=${dice.pick(300, 300, 600)}`, `70s deploy ${replicas()}`],
    () => [
      'cluster scale=load min=1 max=8 idle=20s',
      `0s ${load()}`,
      ...several(4, () => `${someTime(dice)} ${load()}`),
    ],
    () => [`cluster singleton=${dice.pick('plain', 'served')} worker`],
    () => several(dice.integer(4, 9), () => `${someTime(dice)} drain ${dice.pick('draining', 'draining', 'staying')}`),
    () => [words('cluster preset=local', dice.seed % 2 === 1 && 'pace=50')],
  ];
  const permissions = Object.entries(UNVERIFIED_BEHAVIOR).flatMap(([name, values]) =>
    /^fleet(Token|Pool)/.test(name) ? [] : `${name}=${dice.pick<string>(...values)}`,
  );
  return [...dice.pick(...features)(), ...(dice.chance(0.5) ? [words('aws iam', ...permissions)] : [])];
}

/** Even if all tasks run one after another, each needs only its work and this time for a node of its size. */
const OVERHEAD_PER_TASK_MS = 5 * MINUTE_MS;

/** Tasks of all sizes, which must complete within the limit of vCPUs. The cluster then returns to its minimum. */
function sizeLines(dice: Dice): string[] {
  const stormMs = 8 * MINUTE_MS;
  const min = dice.pick(0, 0, 0, 1);
  const works = several(dice.integer(3, 18), () => dice.pick('10s', '1m', '4m'));
  const allowedMs = works.reduce((sum, work) => sum + timeIn(work) + OVERHEAD_PER_TASK_MS, stormMs);
  const amount = (mostDoublings: number): number => (dice.chance(0.5) ? 1 : 2 ** dice.integer(0, mostDoublings));
  const rate = dice.share(0.05);
  const faults = Array.from({ length: dice.integer(0, 3) }, () => {
    const atMs = dice.ms(30, stormMs / 1_000);
    const shortages = ['shortage size=4xlarge for=2m', 'shortage size=8xlarge for=2m'];
    const commands = dice.pick<string[]>(
      ['interrupt staying'],
      ['interrupt staying'],
      ['crash staying seen=10s'],
      shortages,
    );
    return commands.map((command) => `${timeText(atMs)} ${command}`);
  });
  return [
    words(
      `cluster scale=tasks types=mixed min=${min} max=${dice.pick(1, 3, 10, 10)} tasks=${dice.pick(4, 32)} idle=1m`,
      dice.pick('', 'vcpus=34', 'vcpus=48', 'vcpus=96'),
    ),
    `aws seed=${dice.seed} boot=30s reconcile=1m prices=${dice.pick('by-size', 'by-name')} event-delay=20s lost-events=0.1 doubled-events=0.2`,
    ...(dice.chance(0.5)
      ? [`0s weather loss=${rate} throttle=${rate} lost-replies=${rate} lost-calls=${rate} for=8m`]
      : []),
    ...works.map((work) =>
      words(
        `${timeText(dice.chance(0.4) ? 1_000 : dice.ms(1, stormMs / 1_000))} submit`,
        `cpus=${amount(5)} memory=${amount(7)}GiB work=${work} stop-timeout=5s`,
        dice.chance(0.6) ? 'checkpoint=1m notify=none' : 'abrupt',
      ),
    ),
    ...faults.flat(),
    `end expect last-end <= ${timeText(allowedMs)}`,
    'end expect over-limit <= 2m',
    'end expect shrink-time <= 10m',
    `end expect vcpus = ${2 * min}`,
  ];
}
