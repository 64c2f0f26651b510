/**
 * Stories in which faults wait for a phase. Such a story has one kind of cluster, and a few of its episodes (episodes/), each of
 * which meets what the earlier ones have left behind. The episodes are dealt like cards, so that all come equally often.
 */

import { seededRng, shuffled } from '@synkti/core/rng';
import { INCIDENTS } from './episodes/incidents.ts';
import { HANGS, LAUNCHES } from './episodes/launches.ts';
import { FAILING_SERVICE, FAILING_WORKERS, FULL_CLUSTER } from './episodes/limits.ts';
import { BATCHES, ONE_NODE, TRIALS, WATCHED } from './episodes/releases.ts';
import { BUSY_NODES, FULL_NODES, ILLNESSES, REPLICAS } from './episodes/repairs.ts';
import { GPUS, IDLE_NODES, OLD_NODES, ONE_POOL, WATCHED_REPLICAS } from './episodes/scarcity.ts';
import { LIMITS, LOAD, SERVICE_WITH_TASKS, SIZES } from './episodes/sizes.ts';
import { CLOSED_SLOTS, FAILED_STARTS, SLOW_STARTS, STARTING_REPLICAS } from './episodes/starts.ts';
import { ALIKE_NODES, UPKEEP } from './episodes/upkeep.ts';
import { narrowStory } from './generate-narrow.ts';
import { isSetupLine, NEXT, type Story } from './play.ts';
import { type Activity, Writer } from './writer.ts';

/** One round of stories plays each episode once. */
const roundOf = (activities: readonly Activity[]) =>
  activities.flatMap((activity) => Array.from({ length: activity.stories }, (_, hand) => ({ activity, hand })));

const MAIN_ROUND = roundOf([
  LIMITS,
  WATCHED,
  ILLNESSES,
  HANGS,
  TRIALS,
  LAUNCHES,
  ONE_NODE,
  FULL_NODES,
  BATCHES,
  SIZES,
  LOAD,
  REPLICAS,
  BUSY_NODES,
  SERVICE_WITH_TASKS,
  IDLE_NODES,
  GPUS,
  WATCHED_REPLICAS,
  OLD_NODES,
  UPKEEP,
  ALIKE_NODES,
]);

/**
 * The seeds with these remainders play at a table. 300 seeds have six rounds at each, which leaves one to spare. A new
 * table leaves the stories of the others as they are.
 */
const TABLES = [
  { period: 12, remainders: [0, 3, 6, 8, 9, 10], round: MAIN_ROUND },
  { period: 24, remainders: [14, 17], round: roundOf([SLOW_STARTS, FAILED_STARTS, STARTING_REPLICAS, CLOSED_SLOTS]) },
  { period: 48, remainders: [2], round: roundOf([ONE_POOL]) },
  {
    period: 48,
    remainders: [26],
    round: roundOf([FAILING_SERVICE, FAILING_WORKERS, FULL_CLUSTER]),
    sparesNarrow: true,
  },
  { period: 24, remainders: [23], round: roundOf([INCIDENTS]), sparesNarrow: true },
];

const anyFault = (w: Writer): string =>
  w.pick(
    ...['interrupt', 'crash', 'restart', 'drain', 'warn', 'replace'],
    `redeploy back=${w.integer(1, 2)}`,
    `partition ${w.lasting(0.5, 1)}`,
    `${w.pick('shortage', 'shortage spot', 'pause', 'outage of=s3')} ${w.lasting(1, 3)}`,
  );

/** Returns null for most seeds. */
export function phaseStory(seed: number): Story | null {
  const table = TABLES.find(({ period, remainders }) => remainders.includes(seed % period));
  if (table === undefined) return null;
  // Narrow stories are rare, and only they vary some options.
  if (table.sparesNarrow && narrowStory(seed) !== null) return null;
  const { period, remainders, round } = table;
  const turn = Math.floor(seed / period) * remainders.length + remainders.indexOf(seed % period);
  const dealt = round[turn % round.length];
  if (dealt === undefined) return null;
  const { activity, hand } = dealt;
  const deck = shuffled(seededRng(`round ${Math.floor(turn / round.length)}`), Object.entries(activity.episodes));
  const parts = deck
    .filter((_, index) => index % activity.stories === hand)
    .flatMap(([name, episode]) => {
      const w = new Writer(seed, name);
      const lines = [`${NEXT} ${name}`, ...episode(w)];
      return w.chance(0.25) ? [...lines, `${w.when(w.pick(...activity.phases), 0, 60)} ${anyFault(w)}`] : lines;
    });
  const w = new Writer(seed, 'phases');
  const lines = [`aws seed=${seed} boot=${w.integer(1, 30)}s`, ...activity.settings(w), ...parts];
  return {
    title: `seed ${seed}`,
    lines: [...lines.filter(isSetupLine), ...lines.filter((line) => !isSetupLine(line))],
  };
}
