/**
 * The stored formats of the task queue: the task's spec and its lease (checkpoints/manifest.ts has another). Each format is a
 * table of field readers, which defines both the validation and the type (see spec/field.ts). Another release may have
 * written an object, so specs and leases keep their unknown fields.
 *
 * A submission creates the first run of a task, and `synkti tasks retry` creates the next run with the same ID. A run
 * can take several executions, for example after interruptions, but at most one of them completes.
 */

import { FORMAT } from '../../formats.ts';
import { type Field, optional, orNull, Problem, type ReadBy, type Readers } from '../../spec/field.ts';
import { secretReferences, VARIABLE } from '../../spec/secrets.ts';
import { readInputArrays } from '../gates/input-arrays.ts';
import { storedEach } from './arrays/each.ts';
import { CHECKPOINT, type CheckpointSpec } from './checkpoints/checkpoint-spec.ts';
import { readSaveCost } from './checkpoints/save-cost.ts';
import { readContinuation, readRealRun } from './continuation/continuation-format.ts';
import {
  ARRAY_KEY,
  argument,
  BOUNDS,
  bytes,
  DATA_URL,
  duration,
  fencingToken,
  GATE_KEY,
  IMAGE,
  innerPath,
  MANIFEST_KEY,
  sha256,
  taskId,
  variables,
  wallTime,
} from './fields.ts';
import { readPathList } from './files/path-list.ts';
import { RESULT_LAYER } from './files/result-layers.ts';
import { type Feature, featureNames, rejectUnknownFeatures } from './nodes/features.ts';
import { REQUEST_FIELDS } from './nodes/request-fields.ts';
import { ATTEMPT_EXTRAS, type AttemptExtras, saveProblem } from './reports/attempt-extras.ts';
import { readResultFile } from './reports/result-file.ts';
import { TAIL_FACTS } from './reports/tail-facts.ts';

export type { CheckpointSpec } from './checkpoints/checkpoint-spec.ts';
export type { Usage } from './reports/attempt-extras.ts';

/** The maximum number of executions that a lease lists. */
export const MAX_ATTEMPTS = 50;
export const MAX_RESTART_REASON = 400;
export const DEFAULT_STOP_TIMEOUT_MS = 30_000;
/** How many characters from the end of a task's output its lease keeps. */
export const MAX_TAIL = 4_096;

const instanceId = (field: Field): string => field.text(/^[a-z0-9-]{1,64}$/, 'an instance ID');
const progress = orNull((field) => field.number(0, 1));

const RUN = {
  id: taskId,
  /** The run's number, which starts at 1. */
  run: (field) => field.integer(1, BOUNDS.run),
} satisfies Readers;

/** Identifies a run of a task. */
export interface Run extends ReadBy<typeof RUN> {}

/** A program and its arguments, without a shell. */
const PROCESS = {
  kind: (field) => field.oneOf('process'),
  command: (field) => {
    const command = field.list(1, BOUNDS.arguments).map(argument);
    if (command[0] === '') throw new Problem(`${field.name} has no program.`);
    return command;
  },
  /** If this is absent, the task gets as few GPUs as its GPU memory requires. */
  gpus: optional((field) => field.integer(1, BOUNDS.gpus)),
} satisfies Readers;

const CONTAINER = {
  kind: (field) => field.oneOf('container'),
  image: (field) => field.text(IMAGE, 'an image such as repo/name:tag'),
  args: (field) => field.list(0, BOUNDS.arguments).map(argument),
  gpus: (field) => field.integer(0, BOUNDS.gpus, 0),
  /** The folder in which it starts, inside the working folder. This and the next field require `containerStart`. */
  directory: optional(innerPath),
  /** If true, its arguments get the values of the sweep: see arrays/placeholders.ts. */
  hasPlaceholders: optional((field) => field.boolean(false)),
} satisfies Readers;

/** What a task runs. */
export type TaskWork = ReadBy<typeof PROCESS> | ReadBy<typeof CONTAINER>;

const work = (field: Field): TaskWork =>
  field.at('kind').oneOf('process', 'container') === 'process' ? field.kept(PROCESS) : field.kept(CONTAINER);

const linkTarget = (field: Field): string => (field.json === '.' ? '.' : innerPath(field));

const WORKDIR = {
  /** The digest of the zip file, which is stored at `workdirKey(sha256)`. */
  sha256,
  bytes: (field) => field.integer(1, 2 * BOUNDS.workdirBytes),
  /** A shell command that each node runs once in the unpacked folder, before the first task that uses the folder. */
  setup: optional(argument),
  /**
   * The only files and folders that the setup sees, so that a node keeps its result while other files change.
   */
  setupFiles: optional((field) => field.list(0, BOUNDS.setupFiles).map(innerPath)),
  /** Local data that lies in the user's folder. At `path`, an execution gets the files of `target` in its data folder. */
  dataLinks: optional((field) =>
    field.list(1, BOUNDS.data).map((link) => link.kept({ path: innerPath, target: innerPath })),
  ),
  /** The links of the user's project, each with the path to which it leads. */
  links: optional((field) =>
    field.list(1, BOUNDS.links).map((link) => link.kept({ path: innerPath, target: linkTarget })),
  ),
  /** Later layers win. This requires the feature `resultsFrom`. */
  results: optional((field) => field.list(1, BOUNDS.data).map((layer) => layer.kept(RESULT_LAYER))),
} satisfies Readers;

export interface Workdir extends ReadBy<typeof WORKDIR> {}

const DEADLINE = {
  atMs: wallTime,
  /** The policy that selects spot or on-demand capacity (see core/deadline). */
  policy: (field) => field.word<'uniform-progress' | 'adaptive'>(),
} satisfies Readers;

export interface TaskDeadline extends ReadBy<typeof DEADLINE> {}

const CHECKPOINT_REF = {
  /** The fencing token of the lease holder that wrote the checkpoint. */
  fencingToken,
  /** Counts that holder's checkpoints, starting at 1. */
  seq: (field) => field.integer(1, BOUNDS.fencingToken),
  /** The manifest's key in the cluster's bucket. */
  manifest: (field) => field.text(/^[\x21-\x7e]{1,1000}$/, 'the key of a manifest'),
  bytes,
  /** The completed share of the task's work, from 0 to 1, or null if the task does not report it. */
  progress,
  /** The computing time of all executions up to this checkpoint. */
  doneMs: duration,
  /** For the image of a task with `suspend`, the fingerprint of the CPU that can continue it (see suspend/cpu.ts). */
  cpu: optional((field) => field.text(/^[a-z0-9-]{1,64}$/, 'the fingerprint of a CPU')),
  /** What the save took. This is absent if the checkpoint is a copy. */
  cost: optional(readSaveCost),
} satisfies Readers;

/** Refers to a complete checkpoint, whose manifest and files have all been uploaded. */
export interface CheckpointRef extends ReadBy<typeof CHECKPOINT_REF> {}

/** The manifest's key must match the checkpoint's numbers, so that it cannot point to other objects in the bucket. */
export function checkpointRef(field: Field): CheckpointRef {
  const ref = field.kept(CHECKPOINT_REF);
  const [, token, seq] = MANIFEST_KEY.exec(ref.manifest) ?? [];
  if (Number(token) === ref.fencingToken && Number(seq) === ref.seq) return ref;
  throw new Problem(`${field.name}.manifest is not the key of checkpoint ${ref.fencingToken}/${ref.seq}.`);
}

const TASK = {
  /** The features that a node must know to run the task (see nodes/features.ts). */
  requires: optional(featureNames),
  ...RUN,
  submittedMs: wallTime,
  work,
  environment: variables,
  /** Maps environment variables to the ARNs of secrets, whose values the node fetches (see core/spec/secrets.ts). */
  secrets: optional(secretReferences),
  /** The variables that get the cluster's secrets of the same names. Older readers would reject a name in `secrets`. */
  clusterSecrets: optional((field) => field.list(1, BOUNDS.variables).map((name) => name.text(VARIABLE, 'a name'))),
  /** A folder from the user. Each execution gets a copy as its working folder, which is otherwise empty. */
  workdir: optional((field): Workdir => field.kept(WORKDIR)),
  /** The vCPUs that the task reserves. If this is absent, it reserves none. */
  cpus: optional((field) => field.integer(1, BOUNDS.cpus)),
  /** The memory that the task needs on a node. */
  memoryMiB: (field) => field.integer(1, BOUNDS.memoryMiB),
  gpuMemoryMiB: (field) => field.integer(0, BOUNDS.memoryMiB),
  ...REQUEST_FIELDS,
  /** The computing time that the user expects, or null if it is unknown. */
  expectedMs: orNull(duration),
  deadline: orNull((field): TaskDeadline => field.kept(DEADLINE)),
  checkpoint: orNull((field): CheckpointSpec => field.kept(CHECKPOINT)),
  /** If true, each checkpoint is an image of the task's processes and folders, and `checkpoint` has only its interval. */
  suspend: optional((field) => field.boolean(false)),
  /** The folder with the results, inside the working folder. It is uploaded before the task counts as done. */
  output: optional(innerPath),
  /** How many failed executions are retried before the task fails. Interruptions do not count. */
  retries: (field) => field.integer(0, BOUNDS.retries),
  /** The priority ranges from 0 to 9, and higher priorities run first. */
  priority: (field) => field.integer(0, BOUNDS.priority),
  /** S3 prefixes, outputs of tasks, or local data (data/data-urls.ts). Nodes that have cached them are preferred. */
  data: (field) => field.list(0, BOUNDS.data).map((url) => url.text(DATA_URL, 's3://bucket/prefix')),
  /** The maximum time between SIGTERM and SIGKILL. */
  stopTimeoutMs: (field) => field.integer(0, BOUNDS.timeoutMs),
  /** The run fails when the computing time of all its executions reaches this limit, if there is one. */
  timeLimitMs: optional((field) => field.integer(1, BOUNDS.durationMs)),
  /** With `kept-work`, the limit does not count work that was lost. If this is absent, it counts all work. */
  timeLimitFor: optional((field) => field.word<'all-work' | 'kept-work'>()),
  /** The checkpoint from which this run starts, or null if it starts from the beginning. */
  resume: orNull(checkpointRef),
  /** If true, that checkpoint stays when this run is done, because a task of `submit --continue` has yet to copy it. */
  keepsResume: optional((field) => field.boolean(false)),
  /** For a task of `submit --continue`, the work that it takes over (see continuation/continuation-format.ts). */
  continues: optional(readContinuation),
  /** For a member of an array, the key of the part that lists it (see arrays/arrays.ts). */
  array: optional((field) => field.text(ARRAY_KEY, 'the key of a task array')),
  /** The variables of a sweep. A member has only its own values, which are also in its environment (see arrays/each.ts). */
  each: optional(storedEach),
  /** The number of combinations of a sweep. It is absent unless the array has only some of them. */
  combinations: optional((field) => field.integer(1, BOUNDS.arrayIndex + 1)),
  /** The IDs of the tasks and arrays that must be done before this task starts. */
  after: optional((field) => field.list(1, BOUNDS.after + BOUNDS.data).map(taskId)),
  /** The members that each array in `data` had at the submission. The task reads the outputs of exactly these. */
  inputArrays: optional(readInputArrays),
  /** How many tasks of this task's array may run at once. */
  maxRunning: optional((field) => field.integer(1, BOUNDS.maxRunning)),
  /** The key of the gate that has released this run (see gates/gate.ts). */
  gate: optional((field) => field.text(GATE_KEY, 'the key of a gate')),
} satisfies Readers;

/** A submitted task, as its open object stores it. */
export interface TaskSpec extends ReadBy<typeof TASK> {
  readonly format: typeof FORMAT.task | typeof FORMAT.taskWithFeatures;
}

/** Reads a task that has ended. Nothing runs it, so it may require any feature. */
export const recordedTaskSpec = (field: Field): TaskSpec => ({
  format: field.format(FORMAT.task, FORMAT.taskWithFeatures),
  ...field.kept(TASK),
});

/** Reads an open task. Each way by which a task reaches a node leads through this check of its features. */
export function taskSpec(field: Field): TaskSpec {
  const spec = recordedTaskSpec(field);
  rejectUnknownFeatures(field.name, spec.requires);
  return spec;
}

/** Adds features to those that a node must know. */
export const requiring = (task: TaskSpec, ...features: readonly Feature[]): TaskSpec =>
  features.length === 0
    ? task
    : { ...task, format: FORMAT.taskWithFeatures, requires: [...(task.requires ?? []), ...features] };

/** Removes a feature. A task that needs none has format 1 again. */
export function withoutFeature({ requires: all = [], ...rest }: TaskSpec, feature: Feature): TaskSpec {
  const requires = all.filter((name) => name !== feature);
  return requires.length === 0 ? { ...rest, format: FORMAT.task } : { ...rest, requires };
}

/** Builds a spec with the nodes' own readers, so that nothing is submitted that they would reject. */
export const newTaskSpec = (field: Field): TaskSpec => ({
  format: field.at('requires').absent ? FORMAT.task : FORMAT.taskWithFeatures,
  ...field.fields(TASK),
});

const ATTEMPT = {
  fencingToken,
  instanceId,
  instanceType: (field) => field.text(/^[a-z0-9.-]{1,64}$/, 'an instance type'),
  zone: (field) => field.text(/^[a-z0-9-]{1,40}$/, 'an Availability Zone'),
  lifecycle: (field) => field.word<'spot' | 'on-demand'>(),
  startedMs: wallTime,
  /** When the execution ended, or null if it is still running or the time is unknown. */
  endedMs: orNull(wallTime),
  /** How the execution ended. `lost` means that its node failed without notice, or had a problem that ended it. */
  end: orNull((field) => field.word<'done' | 'failed' | 'interrupted' | 'handed-off' | 'canceled' | 'lost'>()),
  exitCode: orNull((field) => field.integer(-(2 ** 31), 2 ** 32)),
  /** The share of the node that the task reserved, from 0 to 1, by the resource of which it reserved the most. */
  share: (field) => field.number(0, 1),
  /** The price of the task's share of the node's volume. It is present only if the task has reserved disk. */
  volumeUsdPerHour: optional((field) => field.number(0, 1_000)),
  /** The computing time that a later execution had to repeat. */
  redoneMs: duration,
  /** For a task with `suspend`, why this execution gave up an image, at its start or at its end. */
  restartReason: optional((field) => field.text(/^[\s\S]{0,400}$/, `text of at most ${MAX_RESTART_REASON} characters`)),
  /** Why the node of a lost execution was lost, if that is known: see nodes/crashes.ts. */
  lossCause: optional((field) => field.word<'crash' | 'reclaimed' | 'other-task'>()),
  /** True if the node started no other task beside this execution, because the task may be what crashes nodes. */
  isAlone: optional((field) => field.boolean(false)),
  ...ATTEMPT_EXTRAS,
} satisfies Readers;

/** One execution of a run. With the instance's price, `share` gives its cost. */
export interface Attempt extends ReadBy<typeof ATTEMPT>, AttemptExtras {}

const OUTPUT_REF = {
  /** The fencing token of the lease holder that uploaded the files, which determines their `outputPrefix`. */
  fencingToken,
  /** The number of files, and their total size. */
  files: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  bytes,
  /** The number of entries that could not be uploaded, such as links to folders. It is absent if there were none. */
  omitted: optional((field) => field.integer(1, Number.MAX_SAFE_INTEGER)),
  /** The files that the task did not write. They are part of `files`. */
  unchanged: optional(readPathList),
  /** The files that are known to hold credentials. They are part of `files`, but users may have deleted them. */
  credentials: optional(readPathList),
} satisfies Readers;

/** A complete upload of a task's output folder. */
export interface OutputRef extends ReadBy<typeof OUTPUT_REF> {}

const tail = (field: Field): string => field.text(/^[\s\S]{0,4096}$/, `text of at most ${MAX_TAIL} characters`);
const LEASE = {
  ...RUN,
  state: (field) => field.oneOf('held', 'free', 'done', 'failed', 'canceled'),
  /** Increases with each new holder, so that the writes of an earlier holder can be told apart. */
  fencingToken,
  /** The holder's instance ID, or null unless the state is `held`. */
  holder: orNull(instanceId),
  /** Differs for each write, so that a holder can recognize its own write after a lost response. */
  nonce: (field) => field.text(/^[0-9a-z-]{1,64}$/, '1 to 64 letters, digits, or hyphens'),
  /** The checkpoint from which the next execution resumes, or null if there is none. */
  checkpoint: orNull(checkpointRef),
  progress,
  /**
   * The computing time in the checkpoint that a continued task has copied from its source. If a task has given up such
   * work, or that of `resume`, it is the part that remains.
   */
  inheritedMs: optional(duration),
  /** A carried member has this once it is done. */
  realRun: optional(readRealRun),
  /** The executions, with the current one last. Beyond {@link MAX_ATTEMPTS}, the middle ones are dropped. */
  attempts: (field) => field.list(0, MAX_ATTEMPTS).map((attempt): Attempt => attempt.kept(ATTEMPT)),
  /** The number of failed executions. */
  failures: (field) => field.integer(0, BOUNDS.fencingToken),
  /** For a task with `--on-demand-after`, the number of nodes that it has lost: see nodes/on-demand.ts. */
  lostNodes: optional((field) => field.integer(1, BOUNDS.fencingToken)),
  /** Why the latest checkpoint could not be saved, or null if there was no problem. */
  saveProblem: orNull(saveProblem),
  /** The end of the task's output, once the run has ended or an execution has failed. reports/excerpt.ts masks it. */
  tail,
  excerpt: optional((field) => field.kept({ text: tail, tailHash: (hash) => hash.integer(0, 2 ** 32) })),
  tailFacts: optional((field) => field.kept(TAIL_FACTS)),
  /** This is written with the state `done`, unless the task has no output folder. */
  output: optional((field): OutputRef => field.kept(OUTPUT_REF)),
  /** This is written with the state `done`, if the program has left a result file. */
  resultFile: optional(readResultFile),
  /** This is written with the state `done`, if the node has kept files that the task wrote beside its output. */
  hasKeptFiles: optional((field) => field.boolean(false)),
  /** `tasks cancel` writes this with the state `canceled`, to tell the holder before it. */
  keepsFiles: optional((field) => field.boolean(false)),
} satisfies Readers;

/**
 * A lease decides which node may execute a run, and holds the run's state. Nodes change it with conditional writes, so
 * only one of two simultaneous changes succeeds. A `held` lease expires by its age on S3's clock. All states except
 * `held` and `free` are final.
 */
export interface Lease extends ReadBy<typeof LEASE> {
  readonly format: typeof FORMAT.lease;
}

export function lease(field: Field): Lease {
  const parsed = { format: field.format(FORMAT.lease), ...field.kept(LEASE) };
  if ((parsed.state === 'held') === (parsed.holder !== null)) return parsed;
  throw new Problem(`${field.name}.holder must be present only while the lease is held.`);
}

/** What the journals keep of a finished task. `synkti tasks` shows these records. */
export interface TaskRecord {
  readonly spec: TaskSpec;
  readonly lease: Lease;
}

/** This environment variable of a task names the Step Functions execution that waits for it. */
export const EXECUTION_VARIABLE = 'SYNKTI_EXECUTION';

/** Returns `<id>.<run>`, which identifies a run in keys and messages. */
export const taskKey = (task: Run): string => `${task.id}.${task.run}`;

/** The inverse of {@link taskKey}. It does not validate the key. */
export function parseTaskKey(key: string): Run {
  const dot = key.lastIndexOf('.');
  return { id: key.slice(0, dot), run: Number(key.slice(dot + 1)) };
}
