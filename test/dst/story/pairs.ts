/**
 * Plays stories in pairs. The second story is the first one with one addition, and checks/pairs.ts compares how they end.
 * This finds the faults that break no rule at any one moment, such as a rollback that gives up with a true excuse.
 */
import { boundsOf } from '../checks/bounds.ts';
import { type Addition, compareOutcomes } from '../checks/pairs.ts';
import { Violation } from '../checks/violation.ts';
import type { World } from '../world/world.ts';
import { Dice, words } from './dice.ts';
import { generate } from './generate.ts';
import { mixedStory } from './generate-mixed.ts';
import { waitStories } from './generate-waits.ts';
import { zoneShareStories } from './generate-zone-share.ts';
import { isSetupLine, NEXT, type PlayOptions, play, type Story, StoryFailure } from './play.ts';
import { timeIn, timeText } from './words.ts';

export interface Pair {
  readonly first: Story;
  readonly second: Story;
  readonly addition: Addition;
}

/** One seed in this many plays a pair of stories with many features. */
const MIXED_PERIOD = 8;
/** This share of the other seeds play their own story a second time. */
const SHARE = 0.15;

/** Returns null for most seeds. */
export function pairOf(seed: number): Pair | null {
  const dice = new Dice(seed, 'pair');
  const isMixed = seed % MIXED_PERIOD === 4;
  if (!isMixed && !dice.chance(SHARE)) return null;
  const first = isMixed ? mixedStory(seed) : generate(seed);
  // A story that expects something has chosen its times for that. Agents alone do not recover from every fault.
  if (first.lines.some((line) => / expect |functions=requests|preset=local/.test(line))) return null;
  const hasTasks = first.lines.some((line) => line.includes(' submit '));
  const addition = hasTasks ? dice.pick('fault', 'task', 'task', 'size') : dice.pick('fault', 'fault', 'fault', 'size');
  const lines = { fault: withFault, task: withTask, size: enlarged }[addition](dice, first.lines);
  return { first, second: { title: `${first.title} with the added ${addition}`, lines }, addition };
}

/** The stories that a seed plays, in order. */
export function storiesOf(seed: number): Story[] {
  const [own, pair] = [generate(seed), pairOf(seed)];
  const single = [own, ...zoneShareStories(seed, own), ...waitStories(seed)];
  if (pair === null) return single;
  return pair.first.title === own.title ? [...single.toReversed(), pair.second] : [...single, pair.first, pair.second];
}

/** Returns the worlds of a seed's stories, and the differences that the manual excuses. @throws StoryFailure */
export async function playSeed(
  seed: number,
  options: PlayOptions = {},
): Promise<{ worlds: World[]; excused: string[] }> {
  const worlds: World[] = [];
  for (const story of storiesOf(seed)) worlds.push(await play(story, options));
  const [pair, first, second] = [pairOf(seed), worlds.at(-2), worlds.at(-1)];
  if (pair === null || first === undefined || second === undefined) return { worlds, excused: [] };
  try {
    await awaitReplacements(second);
    return { worlds, excused: compareOutcomes(pair.addition, first, second) };
  } catch (error) {
    throw new StoryFailure(pair.second, second, error);
  }
}

/**
 * A story ends once the status explains a node that has never served, but the reconciler has yet to replace that. It gets the
 * runs that the manual needs after the boot timeout, each for a quarter of the cluster, and the start of the new nodes.
 */
async function awaitReplacements({ live, slots, setup, checks, queue, cloud }: World): Promise<void> {
  const failed = live.filter((node) => node.isIll && node.firstServedMs === null);
  if (failed.length === 0) return;
  const runs = Math.ceil(failed.length / Math.max(1, Math.ceil(slots.size / 4)));
  const lastLaunchMs = Math.max(...failed.map(({ launchedMs }) => launchedMs));
  const { failedNodeMs, startMs } = boundsOf(setup);
  const untilMs =
    Math.max(lastLaunchMs + failedNodeMs, checks.disturbances.lastMs + setup.reconcileMs) +
    (runs - 1) * setup.reconcileMs +
    startMs;
  if (untilMs > queue.nowMs) await checks.runUntil(untilMs);
  // A node can stay for its tasks, and the manual's 25 minutes are for one that cannot be terminated.
  const kept = failed.find((node) => node.endedMs === null && node.firstServedMs === null && !node.hasRunTask);
  if (kept !== undefined && !cloud.refusesTerminations && cloud.outages.size === 0)
    throw new Violation('Progress', `the reconciler keeps a node that has never served (${kept.name})`);
}

/** Returns null if the seed passes. */
export const failureOfSeed = (seed: number): Promise<StoryFailure | null> =>
  playSeed(seed).then(
    () => null,
    (error: unknown) => (error instanceof StoryFailure ? error : Promise.reject(error)),
  );

/** Adds a command soon after one of the story's lines, and prefers those that match. */
function near(dice: Dice, lines: readonly string[], preferred: RegExp, command: (line: string) => string): string[] {
  const timed = lines.filter((line) => !isSetupLine(line) && !line.startsWith(NEXT));
  const matching = timed.filter((line) => preferred.test(line));
  const line = dice.pick(...(matching.length > 0 ? matching : timed));
  const atMs = timeIn(line.split(/[ .]{2}| /)[0] ?? '') + dice.ms(0, 60);
  return lines.toSpliced(lines.indexOf(line) + 1, 0, `${timeText(atMs)} ${command(line)}`);
}

function withFault(dice: Dice, lines: readonly string[]): string[] {
  const lasting = (): string => `for=${timeText(dice.ms(120, 1_200))}`;
  const failingNodes = (): string => `break how=${dice.pick('exits', 'exits', 'stalls', 'boot')} ${lasting()}`;
  return near(dice, lines, / (deploy|rollback|redeploy|submit) /, (line) => {
    if (/ deploy .*=(errors|dies|crashes)/.test(line)) return `when version-failed +20s ${failingNodes()}`;
    const moment = dice.pick('launch', 'draining', line.includes(' submit ') ? 'task-start' : 'version-proven');
    const outage = `outage of=${dice.pick('s3', 's3', 's3', 'ec2', 'ssm')} ${lasting()}`;
    const fault = dice.pick(failingNodes(), outage, outage, `shortage ${lasting()}`);
    return words(dice.chance(0.5) && `when ${moment} +${timeText(dice.ms(0, 90))}`, fault);
  });
}

function withTask(dice: Dice, lines: readonly string[]): string[] {
  const settings = lines.filter(isSetupLine).join(' ');
  const acceptsFlags = settings.includes('scale=tasks') && !settings.includes('spot-only');
  const work = dice.integer(5, 20);
  const option =
    acceptsFlags && dice.chance(0.5)
      ? dice.pick('on-demand', 'on-demand-after=1')
      : `expected=${work}m deadline=${work + dice.integer(11, 22)}m`;
  return near(
    dice,
    lines,
    / shortage spot/,
    () => `submit id=added cpus=1 memory=128MiB work=${work}m checkpoint=1m marker=30s ${option}`,
  );
}

function enlarged(dice: Dice, lines: readonly string[]): string[] {
  const more = dice.integer(1, 3);
  // The words of a later `cluster` line replace those of an earlier one.
  if (dice.chance(0.4)) return [...lines, 'cluster surge=100'];
  const grow = (line: string): string =>
    line.replace(/\b(nodes|max)=(\d+)/g, (word, name, count) =>
      name === 'nodes' && lines.some((one) => /scale=(load|tasks)/.test(one))
        ? word
        : `${name}=${Number(count) + more}`,
    );
  return lines.map((line) => (/^cluster | scale /.test(line) ? grow(line) : line));
}
