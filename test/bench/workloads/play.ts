/** Plays a workload on the tutorial's cluster in the simulation, and measures the bill and the waits. */
import { seededRng } from '../../../core/rng.js';
import { HOUR_MS, MINUTE_MS } from '../../../core/units.js';
import { interrupt } from '../../../tools/emulator/ec2/model/life.js';
import { timeText, Words } from '../../dst/story/words.js';
import type { Node } from '../../dst/world/node.js';
import { computing } from '../../dst/world/program.js';
import { readSetup } from '../../dst/world/setup.js';
import { hasEnded, type Task } from '../../dst/world/tasks.js';
import { World } from '../../dst/world/world.js';
import { type Bill, billOf, type Execution, type NodeLife, type Requests } from './bill.js';
import { hourlyPrice, TYPES } from './prices.js';
import type { TraceTask } from './trace.js';

/** The limits of examples/init/tasks.ts. Its stack names no Region, so its VPC has two zones. */
const CLUSTER = 'scale=tasks max=20 vcpus=128 zones=a,b boot=90s';
const MEAN_SPOT_LIFE_MS = 20 * HOUR_MS;
const NOTICE = { action: 'terminate', noticeMs: 2 * MINUTE_MS, announce: 'both' } as const;
/** A cluster is stuck if it has tasks or nodes, but no task runs for this long. */
const STUCK_MS = 2 * HOUR_MS;

export interface Variant {
  readonly seed: number;
  /** By default, the cluster chooses among all types. */
  readonly types?: readonly string[];
  /** More words for the `cluster` line of the simulation, such as `timers=exact`. */
  readonly words?: string;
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

const idOf = (row: number): string => `row${row}`;

/** @throws Error if a task does not finish, or a safety check of the simulation fails */
export async function playWorkload(tasks: readonly TraceTask[], variant: Variant): Promise<Result> {
  const { seed, types = TYPES, words = '', show } = variant;
  const setup = readSetup(new Words(`${CLUSTER} types=${types.join()} seed=${seed} ${words}`.trim().split(/\s+/)));
  const world = new World(setup, types);
  const { queue } = world;
  for (const pool of world.cloud.ec2.pools.values()) {
    pool.spotPrice = hourlyPrice(pool.options.instanceType, 'spot');
    Object.assign(pool.options, { onDemandPrice: hourlyPrice(pool.options.instanceType, 'on-demand') });
  }
  scheduleSubmissions(world, tasks);
  scheduleInterruptions(world);
  if (show) queue.every(10_000, () => world.summarize());

  const lastSubmitMs = tasks.reduce((last, { submitMs }) => Math.max(last, submitMs), 0);
  const hasWork = (): boolean => world.tasks.pendingCommands + world.tasks.open.size + world.live.length > 0;
  let [progressMs, starts] = [0, 0];
  do {
    await queue.runUntil(queue.nowMs + MINUTE_MS);
    for (const line of world.timeline.splice(0)) show?.(line);
    const isRunning = world.machines.some(({ bridge }) => bridge?.worker.state.tasks.size);
    if (!hasWork() || isRunning || world.checks.leases.starts > starts) progressMs = queue.nowMs;
    starts = world.checks.leases.starts;
    if (queue.nowMs - progressMs > STUCK_MS) {
      const left = `${world.tasks.open.size} tasks and ${world.live.length} nodes are left`;
      throw new Error(`No task has run since ${timeText(progressMs)}, but ${left}.`);
    }
  } while (queue.nowMs <= lastSubmitMs || hasWork());
  return resultOf(world, tasks);
}

/** The tasks of one moment are one task file. They have neither checkpoints nor an expected time. */
function scheduleSubmissions(world: World, tasks: readonly TraceTask[]): void {
  const files = new Map<number, object[]>();
  for (const [row, { submitMs, workMs, need, after }] of tasks.entries()) {
    const file = files.get(submitMs) ?? [];
    const size = { cpus: need.cpus, memory: `${need.memoryMiB}MiB` };
    file.push({ id: idOf(row), command: computing(workMs), ...size, after: after.map(idOf) });
    files.set(submitMs, file);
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

function resultOf(world: World, tasks: readonly TraceTask[]): Result {
  const played = tasks.map((_, row) => world.tasks.all.get(idOf(row)));
  const unfinished = played.findIndex((task) => task?.doneMs == null);
  if (unfinished >= 0) {
    const task = played[unfinished];
    const why = task === undefined ? 'its submission was refused' : hasEnded(task) ? task.lease?.state : 'open';
    throw new Error(`The task of row ${unfinished} did not finish: ${why}.`);
  }
  const doneMsOf = (row: number): number => played[row]?.doneMs ?? 0;
  const executions = new Map<Node, Execution[]>([...world.nodes.values()].map((node) => [node, []]));
  const waitsMs = tasks.map((task, row) => {
    const { starts } = played[row] as Task;
    for (const [i, { atMs, node }] of starts.entries()) {
      const nextMs = starts[i + 1]?.atMs;
      const toMs = Math.min(atMs + task.workMs, node.endedMs ?? atMs, nextMs ?? Number.POSITIVE_INFINITY);
      executions.get(node)?.push({ task, fromMs: atMs, toMs, isLost: nextMs !== undefined });
    }
    return (starts[0]?.atMs ?? 0) - Math.max(task.submitMs, ...task.after.map(doneMsOf));
  });
  const nodes = [...executions].map(([node, executions]): NodeLife => {
    const { record, launchedMs, firstServedMs } = node;
    const endedMs = node.endedMs ?? world.queue.nowMs;
    // The world notices only at the next full second that a node serves.
    const readyMs = executions.reduce((first, { fromMs }) => Math.min(first, fromMs), firstServedMs ?? endedMs);
    return {
      hourlyPrice: hourlyPrice(record.instanceType, record.lifecycle),
      launchedMs,
      readyMs,
      endedMs,
      executions,
    };
  });
  const endMs = tasks.reduce((last, _, row) => Math.max(last, doneMsOf(row)), 0);
  return { bill: billOf(nodes, requestsOf(world)), waitsMs, endMs, launches: nodes.length };
}
