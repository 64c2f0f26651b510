import { basename } from 'node:path';
import { misfit, type Room } from '@synkti/aws/tasks/room';
import { asNotes, readText } from '@synkti/client/terminal';
import { runsOnlyTasks } from '@synkti/core/spec/spec';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { sumOf } from '@synkti/core/sum';
import { planGates } from '@synkti/core/tasks/gates/plan';
import { launchable, namedTypes } from '@synkti/core/tasks/node-types';
import { memberId, splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { parseSubmissions, type SubmissionContext, taskFrom } from '@synkti/core/tasks/queue/submission';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { taskKey } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { showDuration } from '@synkti/core/text/values';
import { wallMs } from '@synkti/core/time';
import {
  createDataLister,
  createPacker,
  localDataNotes,
  rehearsalNote,
  type Submission,
  withoutOnDemand,
} from '@synkti/jobs/submit';
import { type Flags, firstGiven, MAX_TASKS, optionOf, readFlag } from '../flags.ts';
import { chainDigest } from '../programs/chain-rule.ts';
import { plainTask } from '../same-result/plain-task.ts';
import { imageOf } from '../service/docker.ts';
import { mostTaskMemoryMiB, NODE_MEMORY_MIB } from '../stack/adapt-spec.ts';
import type { StackSettings } from '../stack/settings.ts';
import { readSuspend, type SuspendSettings } from './criu.ts';
import type { SubmittedTask } from './facts.ts';
import { type OwnTaskSpec, ownSpecOf } from './own/facts.ts';

/** Validated settings for a rehearsal of tasks. */
export interface TaskSettings {
  /** Total number of tasks. */
  readonly count: number;
  /** True for the tasks of the user's file. */
  readonly isOwn: boolean;
  /** Run time of each example task. For the user's tasks without an expected time, an assumption. */
  readonly lengthMs: number;
  /** The least time in which tasks that wait for each other can end, however many nodes there are. */
  readonly chainMs?: number;
  readonly perNode: number;
  readonly memoryMiB: number;
  /** The length of a lease on AWS. */
  readonly leaseMs: number;
  /** Time limit for all tasks. Null: three times the expected time, and some margin. */
  readonly limitMs: number | null;
  /** The least value of that default. */
  readonly leastLimitMs?: number;
  /** True if one of the user's tasks has checkpoints or images. */
  readonly hasCheckpoints?: boolean;
  /** Images of tasks that are containers. */
  readonly images: readonly string[];
  /** Sentences about the files that the user's tasks get and lack. */
  readonly notes?: readonly string[];
  /** Null: no task uses `suspend`. */
  readonly suspend: SuspendSettings | null;
  /**
   * Creates example tasks, which record their progress in a folder, or reads the user's file.
   * @param saves changes how the tasks of that file are saved
   */
  readonly make: (logFolder: string, saves?: Saves) => MadeTasks;
}

/** Either no saves, or other checkpoint intervals by the ID of the line. */
export type Saves = 'none' | ReadonlyMap<string, number>;

export interface MadeTasks extends Pick<Submission, 'folders' | 'arrays' | 'localData'> {
  /** An array has one spec for all of its tasks. */
  readonly specs: readonly TaskSpec[];
  readonly facts: readonly SubmittedTask[];
  /** The user's tasks. Null: these are example tasks. */
  readonly own: readonly OwnTaskSpec[] | null;
}

const STEP_MS = 100;
const OWN_TASK_MIB = 256;
/** Time for an example task to save its state after SIGTERM. */
const STOP_GRACE = '1s';

const OF_TASKS = ['taskLength', 'checkpointEvery', 'taskState'] as const;

/**
 * Null: no tasks.
 *
 * @param program path of the example task
 * @param stack the user's stack, or null
 * @param docker true if the example tasks are containers
 * @throws UserError
 */
export function readTasks(
  flags: Flags,
  seed: string,
  program: string,
  stack: Pick<StackSettings, 'queue' | 'cluster'> | null = null,
  docker = false,
): TaskSettings | null {
  const { tasks, taskFile } = flags;
  if (tasks === undefined && taskFile === undefined) {
    const lonely = firstGiven(flags, [...OF_TASKS, 'tasksPerNode', 'taskLimit', 'criu']);
    if (lonely === undefined) {
      // A job can submit its own tasks, and so can the user of a cluster that stays up.
      if (flags.run === undefined && flags.keep !== true && stack != null && runsOnlyTasks(stack.cluster)) {
        throw new UserError(
          `The cluster ${stack.cluster.cluster} has only a task queue. Add --tasks 200 or --task-file FILE, so that it has work, or submit tasks with --run COMMAND. To submit them yourself, add --keep.`,
        );
      }
      return null;
    }
    throw new UserError(`${optionOf(lonely)} needs tasks. Add --tasks 200 or --task-file FILE.`);
  }
  if (tasks !== undefined && taskFile !== undefined) {
    throw new UserError('Cannot combine --tasks and --task-file. Use one of them.');
  }
  const limitMs = readFlag(flags, 'taskLimit') ?? null;
  const queue = stack === null ? queueOf(flags) : queueOfStack(flags, stack);
  const { specs, ...source } =
    taskFile === undefined ? exampleTasks(flags, seed, program, docker) : tasksOfFile(taskFile, flags, queue.room);
  return {
    ...source,
    ...queue,
    limitMs,
    isOwn: taskFile !== undefined,
    suspend: readSuspend(flags, specs, stack !== null),
  };
}

interface Queue extends Pick<TaskSettings, 'perNode' | 'memoryMiB' | 'leaseMs'> {
  readonly room: Room;
}

function queueOf(flags: Flags): Queue {
  const perNode = readFlag(flags, 'tasksPerNode');
  const memoryMiB = flags.taskFile === undefined ? perNode * OWN_TASK_MIB : NODE_MEMORY_MIB;
  const allowed = { types: namedTypes(['m7g.large']) ?? [], memoryMiB };
  const room: Room = { memoryMiB, gpuMemoryMiB: 0, gpus: null, allowed, source: 'an m7g.large' };
  return { perNode, memoryMiB, leaseMs: DEFAULT_TASKS.leaseMs, room };
}

function queueOfStack(flags: Flags, { queue, cluster }: Pick<StackSettings, 'queue' | 'cluster'>): Queue {
  if (queue === null) {
    throw new UserError(`The cluster ${cluster.cluster} has no task queue. Add Workload.tasks() to it.`);
  }
  if (flags.tasksPerNode !== undefined) {
    throw new UserError(`Cannot use --tasks-per-node with a stack, because its template sets this number.`);
  }
  const types = cluster.pools.map(({ instanceType }) => instanceType);
  const memoryMiB = queue.memoryMiB ?? mostTaskMemoryMiB(types) ?? NODE_MEMORY_MIB;
  const known = namedTypes(types);
  const limits = { memoryMiB: queue.memoryMiB, totalVCpuMax: cluster.scaling?.totalVCpuMax };
  const allowed = known === null ? undefined : { types: known, ...limits };
  const source = queue.memoryMiB === null ? 'its largest instance type' : 'Workload.tasks';
  const room: Room = {
    memoryMiB,
    gpuMemoryMiB: queue.gpuMemoryMiB,
    gpus: null,
    allowed,
    launchable: launchable(cluster),
    source,
  };
  return { perNode: queue.maxTasks, memoryMiB, leaseMs: queue.leaseMs, room };
}

type TaskSource = Pick<
  TaskSettings,
  'count' | 'lengthMs' | 'chainMs' | 'images' | 'notes' | 'make' | 'hasCheckpoints'
> & {
  /** The tasks of the user's file. */
  readonly specs: readonly TaskSpec[];
};

function exampleTasks(flags: Flags, seed: string, program: string, docker: boolean): TaskSource {
  const count = readFlag(flags, 'tasks') ?? 0;
  const lengthMs = readFlag(flags, 'taskLength');
  const intervalMs = readFlag(flags, 'checkpointEvery');
  const stateKiB = readState(readFlag(flags, 'taskState'));
  const steps = Math.ceil(lengthMs / STEP_MS);
  const digits = String(count).length;
  const image = docker ? imageOf(program) : null;
  const make = (logFolder: string): MadeTasks => {
    const ctx = contextAt(Date.now());
    const specs: TaskSpec[] = [];
    const facts: SubmittedTask[] = [];
    for (let n = 1; n <= count; n++) {
      const id = `chain-${String(n).padStart(digits, '0')}`;
      const taskSeed = `${seed}-${n}`;
      const command = [process.execPath, program, taskSeed, ...[steps, STEP_MS, stateKiB, intervalMs].map(String)];
      const line = {
        id,
        ...(image === null ? { command } : { image, args: command }),
        memory: OWN_TASK_MIB,
        expected: showDuration(lengthMs),
        checkpoint: { folder: 'state', interval: showDuration(intervalMs) },
        stopTimeout: STOP_GRACE,
        env: { REHEARSAL_EXECUTION_LOG: logFolder },
      };
      const parsed = taskFrom(line, 'the task of the rehearsal', ctx);
      if (!parsed.ok) throw new Error(parsed.error);
      specs.push(parsed.value);
      const result = chainDigest(taskSeed, steps);
      facts.push({ key: taskKey(parsed.value), lengthMs: steps * STEP_MS, steps, result, intervalMs });
    }
    return { specs, facts, own: null, folders: [], localData: [], arrays: new Map() };
  };
  return { count, lengthMs, images: image === null ? [] : [image], make, specs: [] };
}

/** The assumed run time of a user's task whose line lacks `expected`. */
const GUESSED_MS = 10_000;

function tasksOfFile(path: string, flags: Flags, room: Room): TaskSource {
  const ours = firstGiven(flags, OF_TASKS);
  if (ours !== undefined) {
    throw new UserError(`${optionOf(ours)} applies only to --tasks. Set this value in the lines of --task-file.`);
  }
  const text = readText(path, '--task-file');
  const packer = createPacker();
  const lister = createDataLister();
  const onDemandIds = new Set<string>();
  const read = (): Pick<MadeTasks, 'specs' | 'arrays'> => {
    const arrays = new Map<string, readonly number[]>();
    const parsed = parseSubmissions(text, basename(path), {
      ...contextAt(Date.now(), packer),
      addData: lister.add,
      arrays,
    });
    if (!parsed.ok) throw new UserError(parsed.error);
    for (const { id } of parsed.value.filter((spec) => spec.onDemandAfter !== undefined)) onDemandIds.add(id);
    const specs = parsed.value.map(withoutOnDemand);
    const plan = planGates(specs, { arrays, known: new Map() });
    if (plan.ok) return { specs, arrays };
    throw new UserError(`${basename(path)}: the task ${parsed.value[plan.error.index]?.id} ${plan.error.problem}`);
  };
  const { specs, arrays } = read();
  const count = sumOf(specs, ({ id }) => arrays.get(id)?.length ?? 1);
  if (count > MAX_TASKS) {
    throw new UserError(`${basename(path)} has ${count} tasks. The limit for a rehearsal is ${MAX_TASKS}.`);
  }
  for (const spec of specs) {
    const why = misfit(spec, room, 'the rehearsal');
    if (why !== null) throw new UserError(`${basename(path)}: the task ${spec.id} ${why}`);
  }
  const advice = [...asNotes(packer.notes), ...lister.folders.flatMap(localDataNotes)];
  if (onDemandIds.size > 0) advice.push(rehearsalNote([...onDemandIds]));
  const notes = advice.map(({ text, hasLabel }) => (hasLabel ? text : `Note: ${text}`));
  const files = { folders: packer.folders, localData: lister.folders };
  return { ...ownTasks({ specs, arrays }, () => read().specs, files), notes };
}

/** A rehearsal is too short to wait three intervals for a save that counts. */
const asRehearsed = (spec: TaskSpec): TaskSpec =>
  spec.checkpoint === null ? spec : { ...spec, checkpoint: { ...spec.checkpoint, isRehearsed: true } };

/** @param readAgain is called at each submission, because relative deadlines start then */
export function ownTasks(
  { specs, arrays }: Pick<MadeTasks, 'specs' | 'arrays'>,
  readAgain: () => readonly TaskSpec[],
  { folders, localData }: Pick<MadeTasks, 'folders' | 'localData'>,
): TaskSource {
  const all = eachTask({ specs, arrays });
  const make: TaskSettings['make'] = (_, saves = undefined) => {
    const current = readAgain().map((spec) => withInterval(spec, saves === 'none' ? undefined : saves?.get(spec.id)));
    const own = current.flatMap((spec) => {
      const line = { id: spec.id, after: spec.after ?? [], hasExpectedTime: spec.expectedMs !== null };
      return eachTask({ specs: [spec], arrays }).map((task) => ({ ...ownSpecOf(task), line }));
    });
    const submitted = saves === 'none' ? current.map(plainTask) : current.map(asRehearsed);
    // The limit for repeated work follows from the user's own intervals.
    return { specs: submitted, arrays, facts: all.map(factsOf), own, folders, localData };
  };
  return {
    count: all.length,
    lengthMs: Math.round(sumOf(all, ({ expectedMs }) => expectedMs ?? GUESSED_MS) / all.length),
    chainMs: chainMs({ specs, arrays }),
    images: specs.flatMap(({ work }) => (work.kind === 'container' ? [work.image] : [])),
    make,
    specs,
    hasCheckpoints: specs.some(({ checkpoint }) => checkpoint !== null),
  };
}

const withInterval = (spec: TaskSpec, intervalMs: number | undefined): TaskSpec =>
  intervalMs === undefined || spec.checkpoint === null
    ? spec
    : { ...spec, checkpoint: { ...spec.checkpoint, intervalMs } };

function chainMs({ specs, arrays }: Pick<MadeTasks, 'specs' | 'arrays'>): number {
  const byId = new Map(specs.map((spec) => [spec.id, spec]));
  const ends = new Map<TaskSpec, number>();
  const endMs = (spec: TaskSpec | undefined): number => {
    if (spec === undefined) return 0;
    const { id, after = [], maxRunning, expectedMs } = spec;
    const turns = maxRunning === undefined ? 1 : Math.ceil((arrays.get(id)?.length ?? 1) / maxRunning);
    const find = (name: string): TaskSpec | undefined => byId.get(name) ?? byId.get(splitMemberId(name)?.array ?? '');
    const ms = ends.get(spec) ?? Math.max(0, ...after.map(find).map(endMs)) + turns * (expectedMs ?? GUESSED_MS);
    ends.set(spec, ms);
    return ms;
  };
  return Math.max(0, ...specs.filter(({ after, maxRunning }) => (after ?? maxRunning) !== undefined).map(endMs));
}

/** Replaces each array with its tasks. */
const eachTask = ({ specs, arrays }: Pick<MadeTasks, 'specs' | 'arrays'>): TaskSpec[] =>
  specs.flatMap((spec) => arrays.get(spec.id)?.map((index) => ({ ...spec, id: memberId(spec.id, index) })) ?? [spec]);

const factsOf = (spec: TaskSpec): SubmittedTask => ({
  key: taskKey(spec),
  lengthMs: spec.expectedMs,
  steps: null,
  result: null,
  intervalMs: spec.checkpoint?.intervalMs ?? null,
});

function readState(text: string): number {
  const found = /^(\d{1,5})(KiB|MiB)$/.exec(text);
  const kib = Number(found?.[1] ?? Number.NaN) * (found?.[2] === 'MiB' ? 1_024 : 1);
  if (kib >= 1 && kib <= 64 * 1_024) return kib;
  throw new UserError(`Invalid --task-state "${text}". Use a size from 1KiB to 64MiB, for example 256KiB.`);
}

function contextAt(nowMs: number, packer = createPacker()): SubmissionContext {
  let n = 0;
  return {
    wallMs: wallMs(nowMs),
    newId: () => `task-${++n}`,
    variable: (name) => process.env[name],
    pack: packer.pack,
  };
}
