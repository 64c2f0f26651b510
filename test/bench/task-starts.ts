/**
 * Measures in the simulation how soon an idle node starts a task, and how long a program pauses when it moves. It makes the
 * table of "Starts and moves on a running cluster" in docs/performance.md. The results do not depend on the machine.
 */
import { HOUR_MS, MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { hasCommit, releaseOf } from '@synkti/testing/releases';
import { type PlayOptions, play } from '../dst/story/play.ts';
import { gapsOf, waitOf } from '../dst/world/tasks.ts';
import type { World } from '../dst/world/world.ts';
import { earlierRelease } from '../formats/release.ts';
import { atMost } from './_limits.ts';
import { GET, PUT_OR_LIST } from './workloads/prices.ts';

const BASELINE = releaseOf('0.8.0');
const SEEDS = [1, 2, 3, 4, 5, 6, 7, 8];
const AWS = 'aws boot=75s prepare=90s upload=3s';

/** Each node gets the project first. The later submissions fall into all phases of the nodes' polls. */
const waitStory = (nodes: number): string =>
  [
    `cluster nodes=${nodes} tasks=4 timers=exact`,
    AWS,
    `2m submit id=warm count=${4 * nodes} work=2m`,
    ...Array.from({ length: 12 }, (_, i) => `${480_000 + i * 97_300}ms submit id=timed-${i} work=10s`),
    '28m stop',
  ].join('\n');

const TASK = 'submit checkpoint=5m marker=1m notify=signal saves-on=notification save=5s work=70m';
/** For each move: whether the old node has time to wait for its successor, and what happens. */
const MOVES: Readonly<Record<string, readonly [isForeseen: boolean, lines: string]>> = {
  'An update': [true, '10m deploy template=good\n25m stop'],
  'A return from On-Demand to Spot': [true, '0s shortage spot for=10m\n50m stop'],
  'A notice, five minutes after a rebalance recommendation': [true, '5m warn all\n10m interrupt busy\n16m stop'],
  'A notice without a warning': [false, '10m interrupt all\n16m stop'],
};

const say = (text: string): boolean => process.stdout.write(`${text}\n`);
const seconds = (ms: number): number => Number((ms / SECOND_MS).toFixed(1));

interface Times {
  readonly median: number;
  readonly longest: number;
}

/** Plays the story with each seed, and summarizes the times in seconds. */
async function measure(story: string, options: PlayOptions, timesOf: (world: World) => number[]): Promise<Times> {
  const all: number[] = [];
  for (const seed of SEEDS) {
    const times = timesOf(await play(story, { ...options, seed }));
    if (times.length === 0) throw new Error(`Seed ${seed} has nothing to measure in this story:\n${story}`);
    all.push(...times);
  }
  all.sort((a, b) => a - b);
  return { median: seconds(all[all.length >> 1] ?? 0), longest: seconds(all.at(-1) ?? 0) };
}

const waits = ({ tasks }: World): number[] =>
  [...tasks.all.values()].filter(({ id }) => id.startsWith('timed')).map((task) => waitOf(task) ?? HOUR_MS);
const pauses = ({ tasks }: World): number[] => [...tasks.all.values()].flatMap(gapsOf);

/** Returns the dollars that the requests of an idle node's worker cost in an hour. */
async function idleCost(options: PlayOptions): Promise<number> {
  const world = await play('cluster nodes=1 tasks=4\n1m submit work=1s\n10m stop', options);
  const { requests } = world.s3;
  requests.clear();
  await world.queue.runUntil(70 * MINUTE_MS);
  return (requests.get('get') ?? 0) * GET + ((requests.get('list') ?? 0) + (requests.get('put') ?? 0)) * PUT_OR_LIST;
}

const earlier: PlayOptions | null = hasCommit(BASELINE.commit)
  ? { releases: [await earlierRelease(BASELINE)], hasReleasedWorkers: true }
  : null;
if (earlier === null) say(`The history of Git lacks release ${BASELINE.version}, so there is no comparison.`);

async function compare(
  title: string,
  story: string,
  timesOf: (world: World) => number[],
  limits: Partial<Times>,
): Promise<void> {
  say(title);
  if (earlier !== null) {
    const { median, longest } = await measure(story, earlier, timesOf);
    say(`  ${BASELINE.version}: median ${median} s, longest ${longest} s`);
  }
  const { median, longest } = await measure(story, {}, timesOf);
  const judged = (value: number, limit?: number): string =>
    limit === undefined ? `${value} s` : `${value} s ${atMost(value, limit, ' s')}`;
  say(`  this code: median ${judged(median, limits.median)}, longest ${judged(longest, limits.longest)}`);
}

for (const nodes of [1, 4]) {
  const title = `From a submission to the program's start, with ${nodes === 1 ? 'one idle node' : `${nodes} idle nodes`}`;
  await compare(title, waitStory(nodes), waits, { median: 3, longest: 5 });
}

say("An idle node's requests for tasks, in dollars per hour");
const cost = await idleCost({});
const costBefore = earlier && (await idleCost(earlier));
if (costBefore !== null) say(`  ${BASELINE.version}: ${costBefore.toFixed(5)}`);
const more = costBefore && Number((cost - costBefore).toFixed(5));
say(`  this code: ${cost.toFixed(5)}${more === null ? '' : `, which is ${more} more ${atMost(more, 0.001)}`}`);

// The longest pause depends on the random times of the checkpoint's uploads, so only the median has a limit.
for (const [name, [isForeseen, lines]] of Object.entries(MOVES)) {
  const story = `cluster scale=tasks\n${AWS}\n1s ${TASK}\n${lines}`;
  await compare(`The program's pause. ${name}`, story, pauses, isForeseen ? { median: 20 } : {});
}
