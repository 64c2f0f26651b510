/** Finds the execution that a user wants to look into, or says what is in the way. */
import { deniedAction } from '@synkti/aws/failure';
import { nodeCan } from '@synkti/aws/tasks/abilities';
import { isFinal, stateText, type TaskView } from '@synkti/aws/tasks/view';
import type { Session } from '@synkti/client';
import { readClusterOrigin } from '@synkti/client/up';
import type { Spec } from '@synkti/core/spec/spec';
import { INSPECTION, offersInspection } from '@synkti/core/tasks/inspection/protocol';
import { isEmptyOutput } from '@synkti/core/tasks/queue/leases';
import { UserError } from '@synkti/core/text/user-error';
import { keptCommand, mayHaveKeptFiles, runName } from '../download/kept-files.ts';
import { findTasks, type TaskQueue } from '../named-tasks.ts';
import type { Execution, InspectionChannel } from './conversation.ts';

export interface InspectedQueue extends TaskQueue, InspectionChannel {}

/**
 * Returns the queue with all that a request to a node needs.
 * @throws UserError if the cluster or the user's permissions do not allow inspection
 */
export async function openInspection(
  queue: TaskQueue & { readonly session: Session; readonly spec: Spec },
  signal: AbortSignal,
): Promise<InspectedQueue> {
  const { session, spec, cluster, store, reader } = queue;
  if (!offersInspection(spec)) {
    const up = (await readClusterOrigin(queue)).upCommand({});
    const fix =
      up === null
        ? 'Add this option in its app, and deploy it:\n  Workload.tasks({ inspection: true })'
        : `To update it, run:\n  ${up}`;
    throw new UserError(`Cluster "${cluster}" does not have task inspection enabled.\n${fix}`);
  }
  if (!(await mayInspect(queue))) {
    throw new UserError(
      `You do not have permission to inspect the tasks of "${cluster}".\nIts app must allow that for your role:\n  cluster.grantInspectTasks(role)`,
    );
  }
  return { cluster, store, reader, signal, client: await session.client('s3') };
}

/**
 * True if the user has the permission to inspect tasks. `grantRead` may list the whole bucket, so the test is a
 * deletion, which changes nothing.
 */
export const mayInspect = ({ store }: Pick<TaskQueue, 'store'>): Promise<boolean> =>
  store.remove([`${INSPECTION}nothing`]).then(
    () => true,
    // S3 refuses single keys within a successful response, which the store passes on as the cause.
    (error) => (deniedAction(error) !== null || error.cause?.Code === 'AccessDenied' ? false : Promise.reject(error)),
  );

/**
 * Returns the task with this name.
 *
 * @throws UserError if the name is unknown or is that of an array, or if the task has ended
 */
export async function findOpenTask(queue: TaskQueue, name: string): Promise<TaskView> {
  const { tasks } = await findTasks(queue, [name]);
  const task = tasks.find(({ state }) => state === 'running') ?? (tasks[0] as TaskView);
  if (name !== task.id && name !== task.key) {
    throw new UserError(`"${name}" is an array. Specify one of its tasks, such as ${task.id}.`);
  }
  if (isFinal(task.state))
    throw new UserError(`Task "${task.id}" ${stateText(task.state)}, so it no longer runs.${filesAdvice(task)}`);
  return task;
}

/** Says where the files of a task are after its end. */
export function filesAdvice(task: TaskView): string {
  if (mayHaveKeptFiles(task) && (task.lease?.output === undefined || isEmptyOutput(task.lease.output)))
    return `\nTo download the files that it left:\n  ${keptCommand(runName(task), task.state)}`;
  return task.lease?.output === undefined ? '' : `\nTo download its output:\n  synkti tasks get ${runName(task)}`;
}

/**
 * Returns the task's running execution, or a message if the task does not run or its node does not support inspection.
 */
export async function executionOf(
  { store }: Pick<TaskQueue, 'store'>,
  { id, run, state, lease }: TaskView,
): Promise<Execution | string> {
  if (state !== 'running' || lease?.holder == null)
    return `Task "${id}" is waiting. To see why:\n  synkti tasks show ${id}`;
  if (await nodeCan(store, lease.holder, 'inspection'))
    return { id, run, fencingToken: lease.fencingToken, instanceId: lease.holder };
  return `Task "${id}" runs on ${lease.holder}, which is older than the cluster's\noption "inspection". You can inspect it once it has moved to a newer node.`;
}
