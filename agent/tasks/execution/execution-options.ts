/** Everything that an execution receives from its host. */

import type { Transfer } from '@synkti/aws/transfer';
import type { TasksWorkload } from '@synkti/core/spec/spec';
import type { NodeBoot } from '@synkti/core/tasks/queue/reports/start-times';
import type { CheckpointRef, TaskSpec } from '@synkti/core/tasks/queue/task';
import type { TaskRules } from '@synkti/core/tasks/rules';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import type { Log } from '../../base/log.ts';
import type { ReadSecret } from '../../base/secrets.ts';
import type { DockerEngine } from '../../drivers/docker-engine.ts';
import type { RehearsalFolders } from '../../machine/config.ts';
import type { WorkloadAccess } from '../../roles/access.ts';
import type { Downloader } from '../bucket/download.ts';
import type { Uploader } from '../bucket/upload.ts';
import type { FolderCache } from '../inputs/folder-cache.ts';
import type { TaskImages } from '../inputs/images.ts';
import type { FindOutputs } from '../inputs/producers.ts';
import type { FindRecord } from '../inputs/source.ts';
import type { InspectedExecution } from '../inspection/subject.ts';
import type { TaskUsers } from '../program/task-users.ts';
import type { Suspension } from '../suspend/self-test.ts';

/** The settings and services that all tasks on a node share. */
export interface TaskNode {
  readonly stateDir: string;
  /** The folders that the nodes of a rehearsal share. A real node has none. */
  readonly rehearsal?: RehearsalFolders;
  /** Environment variables that describe the node. */
  readonly environment: Readonly<Record<string, string>>;
  /** The settings that apply to all of the cluster's tasks. */
  readonly workload: TaskRules &
    Pick<TasksWorkload, 'secrets' | 'useImageUser' | 'needsInstanceMetadata' | 'shmSizeMiB' | 'inspection'>;
  /** The name of the cluster's bucket. */
  readonly bucket?: string;
  /** The PATH for process tasks and setup commands, if it differs from the agent's own (see python.ts). */
  readonly processPath?: string | undefined;
  /** When the node was launched and became ready. It is absent if the node does not know when it was launched. */
  readonly boot?: NodeBoot | undefined;
  readonly readSecret: ReadSecret;
  /** Gives a program access to the credentials of the tasks' IAM role. */
  readonly access?: WorkloadAccess;
  readonly users: TaskUsers;
  /** What the node needs to suspend tasks. It is absent if the node cannot do that. */
  readonly suspension?: Suspension | undefined;
  readonly engine: () => DockerEngine;
  readonly transfer: Transfer;
  readonly findOutputs?: FindOutputs;
  readonly findRecord?: FindRecord;
  readonly log: Log['write'];
}

export interface ExecutionOptions extends TaskNode {
  readonly spec: TaskSpec;
  readonly fencingToken: number;
  /** The checkpoint to resume from, or null if the task starts from scratch. */
  readonly restore: CheckpointRef | null;
  /** The indexes of the GPUs that are assigned to the task. */
  readonly devices?: readonly number[];
  /** What the inspector sees of the execution. It is present if users may inspect running tasks. */
  readonly subject?: InspectedExecution | undefined;
  readonly uploader: Uploader;
  readonly downloader: Downloader;
  readonly cache: FolderCache;
  readonly images: TaskImages;
  readonly nowMs: () => number;
  /** Delivers an event to the worker. */
  readonly onEvent: (event: WorkerEvent) => void;
}

/** What the parts of an execution receive. */
export interface ExecutionContext extends ExecutionOptions {
  /** Tells the user something about this execution, in whole sentences. Commands print it to stderr. */
  readonly note: (text: string) => void;
}
