/**
 * The formats of a task and its results: tables with the checks and the types of the objects in the bucket, which other
 * versions may have written. `id.run` identifies a run of a task. Each submission is one run, and `synkti tasks retry`
 * starts the next run of the same ID. At most one execution of a run completes.
 */
import { FORMAT } from '../../formats.js';
import type { GpuRequest } from '../../gpus.js';
import { type Field, optional, orNull, Problem, type ReadBy, type Readers } from '../../spec/field.js';
import { secretReferences } from '../../spec/secrets.js';
import type { MonoMs } from '../../time.js';
import {
  ARRAY_KEY,
  argument,
  BOUNDS,
  CONTENT_KEY,
  DATA_URL,
  duration,
  HOOK_URL,
  IMAGE,
  innerPath,
  MANIFEST_KEY,
  TASK_KEY,
  taskId,
  variables,
  wallTime,
} from './fields.js';

export const MAX_ATTEMPTS = 50;
export const DEFAULT_STOP_TIMEOUT_MS = 30_000;
export const MAX_SAVE_PROBLEM = 200;
/** The maximum number of characters that are kept of a task's output. */
export const MAX_TAIL = 4_096;
/** The maximum number of files in a checkpoint. */
export const MAX_FILES = 100_000;

const instanceId = (field: Field): string => field.text(/^[a-z0-9-]{1,64}$/, 'an instance ID');
const fencingToken = (field: Field): number => field.integer(1, BOUNDS.fencingToken);
const bytes = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);
const sha256 = (field: Field): string => field.text(/^[0-9a-f]{64}$/, 'a SHA-256 digest in hexadecimal');
const share = orNull((field) => field.number(0, 1));

const RUN = {
  id: taskId,
  /** Starts at 1. */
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
  /** Absent: as few GPUs as the task's GPU memory needs. */
  gpus: optional((field) => field.integer(1, BOUNDS.gpus)),
} satisfies Readers;

const CONTAINER = {
  kind: (field) => field.oneOf('container'),
  image: (field) => field.text(IMAGE, 'an image such as repo/name:tag'),
  args: (field) => field.list(0, BOUNDS.arguments).map(argument),
  gpus: (field) => field.integer(0, BOUNDS.gpus, 0),
} satisfies Readers;

export type TaskWork = ReadBy<typeof PROCESS> | ReadBy<typeof CONTAINER>;

const work = (field: Field): TaskWork =>
  field.at('kind').oneOf('process', 'container') === 'process' ? field.kept(PROCESS) : field.kept(CONTAINER);

const WORKDIR = {
  /** Digest of the zip file `workdirKey(sha256)`. */
  sha256,
  bytes: (field) => field.integer(1, 2 * BOUNDS.workdirBytes),
  /** Shell command that each node runs once in the unpacked folder, before the first task with it. Absent: none. */
  setup: optional(argument),
} satisfies Readers;

export interface Workdir extends ReadBy<typeof WORKDIR> {}

const DEADLINE = {
  atMs: wallTime,
  /** The policy that selects spot or on-demand capacity: see core/deadline. */
  policy: (field) => field.word<'uniform-progress' | 'adaptive'>(),
} satisfies Readers;

export interface TaskDeadline extends ReadBy<typeof DEADLINE> {}

type Notify = { readonly by: 'signal' } | { readonly by: 'http'; readonly url: string } | { readonly by: 'none' };

const CHECKPOINT = {
  /**
   * The folder that checkpoints save, relative to the task's working folder and inside it. SYNKTI_CHECKPOINT_DIR
   * contains its path. At the start, the folder has the contents of the last checkpoint.
   */
  folder: innerPath,
  /**
   * The maximum time between two checkpoints, in ms. Null: only when the task replaces its checkpoint marker, and at a
   * notice.
   */
  intervalMs: orNull((field) => field.integer(1_000, BOUNDS.durationMs)),
  /**
   * How the task receives an interruption notice before SIGTERM. `http` sends a POST request to the URL. With `none`,
   * the task receives only SIGTERM.
   */
  notify: (field): Notify => {
    const by = field.at('by').oneOf('signal', 'http', 'none');
    const url = by === 'http' ? { url: field.at('url').text(HOOK_URL, 'a URL on localhost') } : {};
    return { ...field.rest(), by, ...url } as Notify;
  },
} satisfies Readers;

export interface CheckpointSpec extends ReadBy<typeof CHECKPOINT> {}

const CHECKPOINT_REF = {
  /** The fencing token of the holder that wrote the checkpoint. `seq` counts its checkpoints from 1. */
  fencingToken,
  seq: (field) => field.integer(1, BOUNDS.fencingToken),
  /** The key of the manifest in the cluster's bucket. */
  manifest: (field) => field.text(/^[\x21-\x7e]{1,1000}$/, 'the key of a manifest'),
  bytes,
  /** The completed share of the task's work, from 0 to 1. Null: the task does not report it. */
  progress: share,
  /** The computing time of all executions up to this checkpoint, in ms. */
  doneMs: duration,
} satisfies Readers;

/** A complete checkpoint: its manifest and all files in it exist. */
export interface CheckpointRef extends ReadBy<typeof CHECKPOINT_REF> {}

/** The key of a manifest must match its numbers, so that a checkpoint cannot refer to other objects in the bucket. */
export function checkpointRef(field: Field): CheckpointRef {
  const found = field.kept(CHECKPOINT_REF);
  const [, token, seq] = MANIFEST_KEY.exec(found.manifest) ?? [];
  if (Number(token) === found.fencingToken && Number(seq) === found.seq) return found;
  throw new Problem(`${field.name}.manifest is not the key of checkpoint ${found.fencingToken}/${found.seq}.`);
}

const TASK = {
  ...RUN,
  submittedMs: wallTime,
  work,
  environment: variables,
  /** ARNs of secrets (core/spec/secrets.ts) by environment variable. The node reads them. Absent: none. */
  secrets: optional(secretReferences),
  /** The user's folder, of which each execution gets a copy as its working folder. Absent: it is empty. */
  workdir: optional((field): Workdir => field.kept(WORKDIR)),
  /** The memory that the task needs on a node, in MiB. */
  memoryMiB: (field) => field.integer(1, BOUNDS.memoryMiB),
  gpuMemoryMiB: (field) => field.integer(0, BOUNDS.memoryMiB),
  /** The computing time that the owner expects, in ms. Null: unknown. */
  expectedMs: orNull(duration),
  deadline: orNull((field): TaskDeadline => field.kept(DEADLINE)),
  checkpoint: orNull((field): CheckpointSpec => field.kept(CHECKPOINT)),
  /**
   * The folder with the results, relative to the task's working folder and inside it. SYNKTI_OUTPUT_DIR contains its
   * path. The node uploads it to `outputPrefix` before the task is done. Absent: no files are kept.
   */
  output: optional(innerPath),
  /** The number of allowed failures. Interruptions do not count. With one more failure, the task fails. */
  retries: (field) => field.integer(0, BOUNDS.retries),
  /** 0 to 9. Tasks with priority 9 run first. */
  priority: (field) => field.integer(0, BOUNDS.priority),
  /**
   * Data at `s3://bucket/prefix` that the node downloads before the start and keeps. Nodes that have the data are
   * preferred.
   */
  data: (field) => field.list(0, BOUNDS.data).map((one) => one.text(DATA_URL, 's3://bucket/prefix')),
  /** The maximum time between SIGTERM and SIGKILL, in ms. */
  stopTimeoutMs: (field) => field.integer(0, BOUNDS.timeoutMs),
  /** The longest computing time of this run over all its executions, in ms. Then it fails. Absent: there is no limit. */
  timeLimitMs: optional((field) => field.integer(1, BOUNDS.durationMs)),
  /** The checkpoint from which this run starts. Null: it starts from the beginning. */
  resume: orNull(checkpointRef),
  /** The open object of the task, if the task belongs to an array: arrays.ts. */
  array: optional((field) => field.text(ARRAY_KEY, 'the key of a task array')),
} satisfies Readers;

export interface TaskSpec extends ReadBy<typeof TASK> {
  readonly format: typeof FORMAT.task;
}

export const taskSpec = (field: Field): TaskSpec => ({ format: field.format(FORMAT.task), ...field.kept(TASK) });

const ATTEMPT = {
  fencingToken,
  instanceId,
  instanceType: (field) => field.text(/^[a-z0-9.-]{1,64}$/, 'an instance type'),
  zone: (field) => field.text(/^[a-z0-9-]{1,40}$/, 'an Availability Zone'),
  lifecycle: (field) => field.word<'spot' | 'on-demand'>(),
  startedMs: wallTime,
  /** Null: the execution runs, or its end is unknown. */
  endedMs: orNull(wallTime),
  /** `lost`: the holder failed without notice, or a problem of the holder ended the execution. */
  end: orNull((field) => field.word<'done' | 'failed' | 'interrupted' | 'handed-off' | 'canceled' | 'lost'>()),
  exitCode: orNull((field) => field.integer(-(2 ** 31), 2 ** 32)),
  /** The share of the node that the task used, from 0 to 1: the larger one of its shares of memory and GPU memory. */
  share: (field) => field.number(0, 1),
  /** The computing time that a later execution had to repeat, in ms. */
  redoneMs: duration,
} satisfies Readers;

/** One execution. Programs that know prices compute its cost from `share`. */
export interface Attempt extends ReadBy<typeof ATTEMPT> {}

const OUTPUT_REF = {
  /** The fencing token of the holder that uploaded the files: see `outputPrefix`. */
  fencingToken,
  /** The number of files, and their total size. */
  files: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  bytes,
} satisfies Readers;

/** A complete upload of a task's output folder. */
export interface OutputRef extends ReadBy<typeof OUTPUT_REF> {}

const LEASE = {
  ...RUN,
  state: (field) => field.oneOf('held', 'free', 'done', 'failed', 'canceled'),
  /** Increases with each holder. */
  fencingToken,
  /** The instance ID of the holder. Null unless the state is `held`. */
  holder: orNull(instanceId),
  /** Distinguishes two writes of the same holder. If a response is lost, the holder can recognize its own write. */
  nonce: (field) => field.text(/^[0-9a-z-]{1,64}$/, '1 to 64 letters, digits, or hyphens'),
  checkpoint: orNull(checkpointRef),
  progress: share,
  /**
   * The executions, with the current one last. If there are more than {@link MAX_ATTEMPTS}, the middle ones are
   * dropped.
   */
  attempts: (field) => field.list(0, MAX_ATTEMPTS).map((one): Attempt => one.kept(ATTEMPT)),
  /** The number of failed executions. */
  failures: (field) => field.integer(0, BOUNDS.fencingToken),
  /**
   * Why the latest checkpoint could not be saved, in at most {@link MAX_SAVE_PROBLEM} characters. Null: it was saved.
   */
  saveProblem: orNull((field) => field.text(/^[\s\S]{0,200}$/, `text of at most ${MAX_SAVE_PROBLEM} characters`)),
  /** The end of the output, at most 4 KiB. Present in final leases and after failed attempts. */
  tail: (field) => field.text(/^[\s\S]{0,4096}$/, `text of at most ${MAX_TAIL} characters`),
  /** Written together with the state `done`. Absent: the task has no output folder, or its node was older than 0.3. */
  output: optional((field): OutputRef => field.kept(OUTPUT_REF)),
} satisfies Readers;

/**
 * The lease of a run, `lease/<id>.<run>`. Nodes change it with conditional writes, so only one of two simultaneous
 * changes succeeds. A `held` lease expires by its age on S3's clock. All states except `held` and `free` are final.
 */
export interface Lease extends ReadBy<typeof LEASE> {
  readonly format: typeof FORMAT.lease;
}

export function lease(field: Field): Lease {
  const found = { format: field.format(FORMAT.lease), ...field.kept(LEASE) };
  if ((found.state === 'held') === (found.holder !== null)) return found;
  throw new Problem(`${field.name}.holder must be present only while the lease is held.`);
}

/** The record of a completed task in the journals, which `synkti tasks` shows. */
export interface TaskRecord {
  readonly spec: TaskSpec;
  readonly lease: Lease;
}

const FILE = {
  /** A relative path with `/` separators, inside the folder. */
  path: innerPath,
  bytes,
  sha256,
  /** The key of the content in the bucket. Unchanged files refer to the content of an earlier checkpoint. */
  key: (field) => field.text(/^[\x21-\x7e]{1,1000}$/, 'the key of a content'),
  mode: (field) => field.integer(0, 0o777),
} satisfies Readers;

export interface ManifestFile extends ReadBy<typeof FILE> {}

function manifestFile(field: Field): ManifestFile {
  const file = field.fields(FILE);
  if (CONTENT_KEY.exec(file.key)?.[1] === file.sha256) return file;
  throw new Problem(`${field.name}.key does not match the digest.`);
}

const MANIFEST = {
  task: (field) => field.text(TASK_KEY, "a task's key"),
  fencingToken,
  seq: (field) => field.integer(1, BOUNDS.fencingToken),
  files: (field) => field.list(0, MAX_FILES).map(manifestFile),
  /** Empty folders. The paths of the files define the other folders. */
  emptyFolders: (field) => field.list(0, MAX_FILES).map(innerPath),
} satisfies Readers;

/**
 * The contents of a task's folder at one time. It is written last, and the lease refers to it, so an incomplete
 * checkpoint is never restored.
 */
export interface Manifest extends ReadBy<typeof MANIFEST> {
  readonly format: typeof FORMAT.manifest;
}

export function manifest(field: Field): Manifest {
  const found = { format: field.format(FORMAT.manifest), ...field.fields(MANIFEST) };
  const paths = new Set([...found.files.map(({ path }) => path), ...found.emptyFolders]);
  if (paths.size !== found.files.length + found.emptyFolders.length) {
    throw new Problem(`${field.name} contains a file twice.`);
  }
  for (const path of paths) {
    for (let cut = path.lastIndexOf('/'); cut > 0; cut = path.lastIndexOf('/', cut - 1)) {
      if (paths.has(path.slice(0, cut))) throw new Problem(`${field.name} contains a file that is also a folder.`);
    }
  }
  return found;
}

/** The execution of Step Functions that waits for a task: an environment variable, as in arrays.ts. */
export const EXECUTION = 'SYNKTI_EXECUTION';

/** `id.run`. */
export const taskKey = (task: Run): string => `${task.id}.${task.run}`;

export function runOf(key: string): Run {
  const dot = key.lastIndexOf('.');
  return { id: key.slice(0, dot), run: Number(key.slice(dot + 1)) };
}

/**
 * The time on this node's clock after which the task must not write. It is relative to the time before the last renewal
 * request.
 */
export const leaseEndMs = (renewalSentMs: MonoMs, leaseMs: number): MonoMs => (renewalSentMs + leaseMs) as MonoMs;

export const gpuRequestOf = ({ work, gpuMemoryMiB }: TaskSpec): GpuRequest => ({ gpus: work.gpus ?? 0, gpuMemoryMiB });
