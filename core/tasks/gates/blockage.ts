/** Explains what blocked tasks wait for, and finds those that cannot start until somebody acts. */
import { countText, several } from '../../text/format.ts';
import { memberId } from '../queue/arrays/member-id.ts';
import { BOUNDS } from '../queue/fields.ts';
import { type Batch, countAwaited, type GateEntry } from './gate.ts';
import { blockersAmong } from './plan.ts';
import { indexesIn } from './ranges.ts';

/** A task that has ended without success. `unknown` means that the cluster has no record of it. */
export interface Obstacle {
  readonly id: string;
  readonly state: 'failed' | 'canceled' | 'unknown';
  /** The array as a part of which it is awaited. */
  readonly array?: string;
  /** The task or array that has continued what is awaited. Only commands that give advice look for it. */
  readonly continuedBy?: string;
}

export interface Blockage {
  /** The IDs of the tasks and arrays that are not done yet. Without any, the task waits for its turn in its array. */
  readonly after: readonly string[];
  /** How many tasks these are. */
  readonly count: number;
  readonly maxRunning: number | null;
  /** A task that it waits for, directly or through others, and that will not be done without a retry. */
  readonly obstacle: Obstacle | null;
}

/** Returns the state of a task's latest run if that is an obstacle, and otherwise null. */
export type ObstacleState = (id: string) => Obstacle['state'] | null;

/** A key does not tell whether a name stands for a task or for an array. */
const awaitedBy = ({ awaited }: GateEntry): Batch['awaited'] =>
  (awaited ?? []).flatMap((id) => [
    { id, run: 1 },
    { id, run: 1, indexes: [[0, BOUNDS.arrayIndex] as const] },
  ]);

/**
 * Returns the blockage of each batch that has blocked tasks.
 * @param links gates that were not read. They have no obstacle of their own, but pass on those of others.
 */
export function blockagesOf(
  all: readonly Batch[],
  stateOf: ObstacleState,
  links: readonly GateEntry[] = [],
): ReadonlyMap<Batch, Blockage> {
  const batches = all.filter(({ blocked }) => blocked.length > 0);
  const blockersOf = blockersAmong(batches);
  const linkOf = new Map(links.map((link) => [link.id, link]));
  const followers = new Map([...batches, ...links].map((one) => [one, [] as (Batch | GateEntry)[]]));
  for (const follower of followers.keys()) {
    const awaited = 'task' in follower ? follower.awaited : awaitedBy(follower);
    const blockers = [...blockersOf({ awaited }), ...awaited.flatMap(({ id }) => linkOf.get(id) ?? [])];
    for (const blocker of blockers) followers.get(blocker)?.push(follower);
  }
  const obstacles = new Map<Batch | GateEntry, Obstacle>();
  for (const batch of batches) {
    const obstacle = firstObstacle(batch, stateOf);
    if (obstacle !== null) obstacles.set(batch, obstacle);
  }
  // The iteration also visits the entries that it adds.
  for (const [batch, obstacle] of obstacles) {
    for (const follower of followers.get(batch) ?? []) if (!obstacles.has(follower)) obstacles.set(follower, obstacle);
  }
  return new Map(
    batches.map((batch) => {
      const { awaited, task } = batch;
      const after = [...new Set(awaited.map(({ id }) => id))];
      const count = countAwaited(batch);
      return [batch, { after, count, maxRunning: task.maxRunning ?? null, obstacle: obstacles.get(batch) ?? null }];
    }),
  );
}

function firstObstacle({ awaited }: Batch, stateOf: ObstacleState): Obstacle | null {
  for (const { id: name, indexes } of awaited) {
    for (const id of indexes === undefined ? [name] : indexesIn(indexes).map((index) => memberId(name, index))) {
      const state = stateOf(id);
      if (state !== null) return { id, state, ...(indexes === undefined ? {} : { array: name }) };
    }
  }
  return null;
}

const ENDINGS = { failed: 'has failed', canceled: 'was canceled', unknown: 'no longer exists' } as const;

export const obstacleText = ({ id, state }: Obstacle): string => `${id} ${ENDINGS[state]}`;

/** A few words for a table. */
export function blockageNote({ after, obstacle, maxRunning }: Blockage): string {
  if (obstacle !== null) return obstacleText(obstacle);
  return after.length === 0 ? `${maxRunning} at once` : `after ${after[0]}${after.length > 1 ? ', ...' : ''}`;
}

/** One or two sentences, with the way out if the task needs one. */
export const blockageText = (blockage: Blockage): string => waitText(blockage);

function waitText({ after, count, obstacle, maxRunning }: Blockage): string {
  if (after.length === 0) return `Its array runs at most ${countText(maxRunning ?? 0, 'task')} at once.`;
  const left = count > after.length ? ` (${countText(count, 'task')} left)` : '';
  const waits = `It starts after ${several(after, 3)}${left}`;
  return obstacle === null ? `${waits}.` : `${waits}. ${obstacleAdvice(obstacle)}`;
}

export function obstacleAdvice(obstacle: Obstacle): string {
  const { continuedBy: newer, array: awaited = obstacle.id } = obstacle;
  if (newer !== undefined) {
    return `Task ${obstacleText(obstacle)}, and ${newer} has continued ${awaited}. Cancel the tasks that wait for ${awaited}, and submit them under new IDs, with --data task:${newer} or --after ${newer}.`;
  }
  const fix =
    obstacle.state === 'unknown'
      ? 'Submit a task with this ID, or cancel those that wait for it.'
      : `To continue, run: synkti tasks retry ${awaited}`;
  return `Task ${obstacleText(obstacle)}. ${fix}`;
}
