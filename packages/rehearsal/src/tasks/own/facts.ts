import type { TimelineEvent } from '@synkti/client/checks';
import { checkpointPathOf, isProjectTask, outputPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import {
  type CheckpointSpec,
  DEFAULT_STOP_TIMEOUT_MS,
  type Lease,
  type TaskSpec,
  taskKey,
} from '@synkti/core/tasks/queue/task';

/**
 * What a rehearsal records about the user's own tasks, which do not report their steps as the example tasks do. The
 * objects in S3 show whether work was kept. The logs of the agents add causes and durations.
 */
export interface OwnTaskFacts {
  readonly tasks: readonly OwnTask[];
  /** Length of an interruption notice in this rehearsal. */
  readonly noticeMs: number;
  /** True if `--upload-rate` limits the uploads of nodes. */
  readonly limitsUploads: boolean;
  /** The interruption notices that EC2 sent. */
  readonly notices: readonly Notice[];
  /** The executions for which `--same-result` has timed a fault, by {@link executionKey}. Absent: the user chose the times. */
  readonly aimedAt?: ReadonlySet<string>;
  /** The fencing token of the execution that a fault has hit just before the end of its program. */
  readonly lateToken?: number | undefined;
}

export const executionKey = (task: string, fencingToken: number): string => `${task}.${fencingToken}`;

/** The tasks that the job of `--run` has submitted. */
export interface JobTaskFacts extends OwnTaskFacts {
  readonly leaseMs: number;
  /** True if the scenario suspends nodes, cuts them off, or makes their calls fail, so that leases may expire. */
  readonly disturbsLeases: boolean;
}

/** A node that failed, or whose agent hung, could not act on its notice. */
export function usableNotices(events: readonly TimelineEvent[]): Notice[] {
  const failed = new Set(events.flatMap((e) => (e.type === 'died' || e.type === 'agent-dead' ? [e.instanceId] : [])));
  return events.filter((event) => event.type === 'notice').filter(({ instanceId }) => !failed.has(instanceId));
}

export interface Notice {
  readonly instanceId: string;
  readonly atMs: number;
  readonly deadlineMs: number;
}

/** What the user submitted. */
export interface OwnTaskSpec {
  /** `id.run`. */
  readonly key: string;
  readonly checkpoint: CheckpointSpec | null;
  /** The output folder. Null: the task has none. */
  readonly output: string | null;
  readonly stopTimeoutMs: number;
  readonly suspend?: true;
  /** True if what it prints is a result although it has an output folder, which `run` gives to each program. */
  readonly printsResult?: true;
  /** True if its command names a Python of this machine by its path, which keeps its packages. */
  readonly namesPython?: true;
  /** Its line in the task file, which the tasks of an array share. Absent: a job has submitted it. */
  readonly line?: { readonly id: string; readonly after: readonly string[]; readonly hasExpectedTime: boolean };
}

const PYTHON_BY_PATH = /(^|[\s'"])\/\S*\/python[\d.]*($|[\s'"])/;

export const ownSpecOf = (spec: TaskSpec): OwnTaskSpec => ({
  key: taskKey(spec),
  checkpoint: spec.checkpoint && { ...spec.checkpoint, folder: checkpointPathOf(spec) ?? '.' },
  output: outputPathOf(spec) ?? null,
  stopTimeoutMs: spec.stopTimeoutMs,
  ...(spec.work.kind === 'process' && PYTHON_BY_PATH.test(spec.work.command.join(' ')) && { namesPython: true }),
  ...(isProjectTask(spec) && { printsResult: true }),
  // The stop timeout does not limit a dump.
  ...(spec.suspend === true && { suspend: true, stopTimeoutMs: DEFAULT_STOP_TIMEOUT_MS }),
});

/** Returns a task with the checkpoint folder that its program has turned out to use, if that was left to the program. */
export function withUsedFolder(task: OwnTask): OwnTask {
  const { checkpoint, checkpoints, lease } = task;
  if (checkpoint?.isAutomatic !== true) return task;
  if (checkpoints.length === 0 && !lease?.attempts.some(({ canSave }) => canSave)) return { ...task, checkpoint: null };
  const isWhole = checkpoints.length === 0 || checkpoints.some(({ isConfirmed }) => isConfirmed);
  return isWhole ? { ...task, checkpoint: { ...checkpoint, folder: '.' } } : task;
}

/** What reached the bucket. */
export interface StoredTask {
  /** The last version of the lease. Null: no node claimed the task. */
  readonly lease: Lease | null;
  /** The checkpoints that the lease has named, in order. */
  readonly checkpoints: readonly StoredCheckpoint[];
  /** The lowest progress in the leases of each holder, by fencing token. */
  readonly lowestProgress: ReadonlyMap<number, number>;
  /** The files of the output folder that the bucket has from the last holder. */
  readonly outputFiles: { readonly files: number; readonly bytes: number };
}

export interface OwnTask extends OwnTaskSpec, StoredTask {
  readonly events: readonly AgentEvent[];
}

export interface StoredCheckpoint {
  /** The key of the manifest. */
  readonly manifest: string;
  readonly fencingToken: number;
  readonly seq: number;
  /** True if a marker of the task confirmed that the files are consistent. */
  readonly isConfirmed: boolean;
  readonly bytes: number;
  readonly progress: number | null;
  /** Null: the manifest was too large to keep. */
  readonly contents: Contents | null;
}

export interface Contents {
  /** Number of files, without placeholders such as `.gitkeep`. */
  readonly files: number;
  /** Equal for equal files. */
  readonly digest: string;
}

/** A line of an agent's log about one execution. */
export interface AgentEvent {
  readonly atMs: number;
  readonly instanceId: string;
  readonly fencingToken: number;
  readonly code: string;
  readonly fields: Readonly<Record<string, unknown>>;
}
