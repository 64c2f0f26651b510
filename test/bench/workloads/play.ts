/** Plays a workload on the tutorial's cluster in the simulation, and measures the bill and the waits. */
import { seededRng } from '@synkti/core/rng';
import { messageOf } from '@synkti/core/text/error-message';
import { HOUR_MS, MINUTE_MS } from '@synkti/core/units';
import { interrupt } from '@synkti/emulator/test/internals';
import { timeText, Words } from '../../dst/story/words.ts';
import type { Node } from '../../dst/world/node.ts';
import { readSetup } from '../../dst/world/setup.ts';
import type { Task } from '../../dst/world/tasks.ts';
import { World } from '../../dst/world/world.ts';
import { type Bill, billOf, boundOf, type Execution, type NodeLife, type Requests, totalOf } from './bill.ts';
import { hourlyPrice, TYPES } from './prices.ts';
import { BadInput, idOf, lineOf, type TraceTask } from './trace.ts';

/**
 * The limits of examples/init/tasks.ts. Its stack names no Region, so its VPC has two zones. A node
 * prepares the workload's project once, in about the time that PyTorch takes to install.
 */
const CLUSTER = 'scale=tasks max=20 vcpus=128 zones=a,b boot=90s prepare=60s';
const MEAN_SPOT_LIFE_MS = 20 * HOUR_MS;
const NOTICE = { action: 'terminate', noticeMs: 2 * MINUTE_MS, announce: 'both' } as const;
/** A cluster is stuck if it has tasks or nodes, but no task ends in this time plus so many runs of the longest task. */
const STUCK = { ms: 2 * HOUR_MS, runs: 10 };

export interface Variant {
  readonly seed: number;
  /** By default, the cluster chooses among all types. */
  readonly types?: readonly string[];
  /** More words for the `cluster` line of the simulation, such as `timers=exact`. */
  readonly words?: string;
  /** The play stops as soon as its bill is certain to exceed this. */
  readonly limit?: number;
  /** Receives the timeline. */
  readonly show?: (line: string) => void;
}

export interface Result {
  readonly bill: Bill;
  /** For each task, the time from its submission, or from the end of the last task that it waits for, to its first start. */
  readonly waitsMs: readonly number[];
  /** When the last task ended. */
  readonly endMs: number;
  readonly launches: number;
}

export type Player = typeof playWorkload;

/** Returns null if the limit stops it. @throws Error if a task does not finish, or a safety check of the simulation fails */
export async function playWorkload(tasks: readonly TraceTask[], variant: Variant): Promise<Result | null> {
  const { limit = Number.POSITIVE_INFINITY, show } = variant;
  const world = createWorld(variant);
  const { queue } = world;
  scheduleSubmissions(world, tasks);
  scheduleInterruptions(world);
  if (show) queue.every(10_000, () => world.summarize());

  const lastSubmitMs = tasks.reduce((last, { submitMs }) => Math.max(last, submitMs), 0);
  const stuckMs = STUCK.ms + STUCK.runs * tasks.reduce((longest, { workMs }) => Math.max(longest, workMs), 0);
  const hasWork = (): boolean => world.tasks.pendingCommands + world.tasks.open.size + world.live.length > 0;
  let [progressMs, ended] = [0, 0];
  do {
    await queue.runUntil(queue.nowMs + MINUTE_MS);
    for (const line of world.timeline.splice(0)) show?.(line);
    if (Number.isFinite(limit) && leastBillOf(world, tasks) > limit) return null;
    const { all, open } = world.tasks;
    if (!hasWork() || all.size - open.size > ended) [progressMs, ended] = [queue.nowMs, all.size - open.size];
    if (queue.nowMs - progressMs > stuckMs) {
      const left = `${open.size} tasks and ${world.live.length} nodes are left`;
      throw new Error(`No task has ended since ${timeText(progressMs)}, but ${left}.`);
    }
  } while (queue.nowMs <= lastSubmitMs || hasWork());
  return resultOf(world, tasks);
}

/** @throws BadInput */
export function checkWords(words: string): void {
  try {
    createWorld({ seed: 1, words });
  } catch (error) {
    throw new BadInput(`--cluster: ${messageOf(error)}`);
  }
}

function createWorld({ seed, types = TYPES, words = '' }: Variant): World {
  const setup = readSetup(new Words(`${CLUSTER} ${words} types=${types.join()} seed=${seed}`.split(/\s+/)));
  const world = new World(setup, setup.types);
  for (const pool of world.cloud.ec2.pools.values()) {
    pool.spotPrice = hourlyPrice(pool.options.instanceType, 'spot');
    Object.assign(pool.options, { onDemandPrice: hourlyPrice(pool.options.instanceType, 'on-demand') });
  }
  return world;
}

/** The tasks of one moment are one task file. */
function scheduleSubmissions(world: World, tasks: readonly TraceTask[]): void {
  const files = new Map<number, object[]>();
  for (const [row, task] of tasks.entries()) {
    const file = files.get(task.submitMs) ?? [];
    file.push(lineOf(task, row));
    files.set(task.submitMs, file);
  }
  for (const [submitMs, file] of files) world.queue.at(submitMs, () => world.tasks.submit(file));
}

/** The times depend only on the seed and the slot, so that the variants of a comparison have similar luck. */
function scheduleInterruptions(world: World): void {
  for (let slot = 0; slot < world.setup.max; slot++) {
    const rng = seededRng(`interruptions ${world.setup.seed} ${slot}`);
    const next = (): void =>
      world.queue.after(-MEAN_SPOT_LIFE_MS * Math.log(1 - rng.next()), () => {
        for (const { id, record } of world.live.filter((node) => node.slot === slot)) {
          if (record.lifecycle !== 'spot' || record.state !== 'running') continue;
          world.note(`>> interrupt slot=${slot}`);
          world.changeEc2((ec2, ctx) => interrupt(ec2, id, NOTICE, ctx));
        }
        next();
      });
    next();
  }
}

/** The workers and the command line use the model of S3 directly. Nodes and functions reach it through these calls. */
function requestsOf({ s3, cloud }: World): Requests {
  const count = (ops: RegExp): number =>
    [...s3.requests, ...cloud.calls].reduce((total, [op, times]) => total + (ops.test(op) ? times : 0), 0);
  return {
    putsAndLists: count(/^(put|list|write.*|putObject|createMarker|findObjects|findReport|countOpenTasks)$/),
    gets: count(/^(get|read(SlotRecord|Lock|Release|Size|Object|Marker|Report))$/),
  };
}

function lifeOf(node: Node, executions: readonly Execution[], { queue, setup }: World): NodeLife {
  const { record, launchedMs, firstServedMs } = node;
  const endedMs = node.endedMs ?? queue.nowMs;
  const preparedMs = (firstServedMs ?? endedMs) + (executions.length > 0 ? setup.prepareMs : 0);
  // The world notices only at the next full second that a node serves.
  const readyMs = executions.reduce((first, { fromMs }) => Math.min(first, fromMs), preparedMs);
  return { hourlyPrice: hourlyPrice(record.instanceType, record.lifecycle), launchedMs, readyMs, endedMs, executions };
}

/** The bill so far, and the bound of the tasks that have not started. */
function leastBillOf(world: World, tasks: readonly TraceTask[]): number {
  const nodes = [...world.nodes.values()].map((node) => lifeOf(node, [], world));
  const waiting = tasks.filter((_, row) => !world.tasks.all.get(idOf(row))?.starts.length);
  return totalOf(billOf(nodes, requestsOf(world))) + boundOf(waiting);
}

function resultOf(world: World, tasks: readonly TraceTask[]): Result {
  const played = tasks.map((_, row) => world.tasks.all.get(idOf(row)));
  const unfinished = played.findIndex((task) => task?.doneMs == null);
  if (unfinished >= 0) {
    const why = played[unfinished]?.lease?.state ?? 'its submission was refused';
    throw new Error(`The task of row ${unfinished} did not finish: ${why}.`);
  }
  const doneMsOf = (row: number): number => played[row]?.doneMs ?? 0;
  const executions = new Map<Node, Execution[]>([...world.nodes.values()].map((node) => [node, []]));
  const waitsMs = tasks.map((task, row) => {
    const { runs } = played[row] as Task;
    for (const [i, { fromMs, nodeId }] of runs.entries()) {
      const node = world.nodes.get(nodeId) as Node;
      const nextMs = runs[i + 1]?.fromMs;
      const toMs = Math.min(
        fromMs + task.workMs,
        runs[i]?.toMs ?? node.endedMs ?? fromMs,
        nextMs ?? Number.POSITIVE_INFINITY,
      );
      executions.get(node)?.push({ task, fromMs, toMs, isLost: nextMs !== undefined });
    }
    return (runs[0]?.fromMs ?? 0) - Math.max(task.submitMs, ...task.after.map(doneMsOf));
  });
  const nodes = [...executions].map(([node, own]) => lifeOf(node, own, world));
  const endMs = tasks.reduce((last, _, row) => Math.max(last, doneMsOf(row)), 0);
  return { bill: billOf(nodes, requestsOf(world)), waitsMs, endMs, launches: nodes.length };
}
