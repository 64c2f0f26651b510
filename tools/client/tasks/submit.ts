/** Submits tasks: checks all of them against the cluster, uploads their working folders, and adds them to the queue. */

import { freshRuns, missingMembers, refuseUsed } from '../../../aws/tasks/ids.js';
import type { QueueReader } from '../../../aws/tasks/reader.js';
import { roomOf, whyUnfit } from '../../../aws/tasks/room.js';
import type { QueueStore } from '../../../aws/tasks/store.js';
import { type Transfer, transferWith } from '../../../aws/transfer.js';
import type { GatePlan } from '../../../core/tasks/gates/plan.js';
import { mayNotFit } from '../../../core/tasks/node-types.js';
import { producerOf } from '../../../core/tasks/queue/fields.js';
import { memberId } from '../../../core/tasks/queue/member-id.js';
import type { TaskSpec } from '../../../core/tasks/queue/task.js';
import { UserError } from '../../../core/text/user-error.js';
import { type ClusterAccess, openCluster } from '../open.js';
import type { Session } from '../session.js';
import { planTasks } from './after.js';
import { findUnsupported } from './cluster-features.js';
import { type CarriedPart, planContinuations } from './continue/plan.js';
import { otherWorkText } from './id-in-use.js';
import { findTooNew } from './older-cluster.js';
import { type PutEnd, putTasks } from './put.js';
import { findOtherWork, type OtherWork } from './same-work.js';
import { nameOfTask, type Submission } from './submission.js';
import { type PackedFolder, uploadFolder, withoutModes } from './workdir.js';

/** Tasks that the cluster accepts. */
export interface Accepted extends Pick<Submission, 'folders' | 'givenIds' | 'arrays'> {
  readonly cluster: string;
  readonly tasks: readonly TaskSpec[];
  readonly plan?: GatePlan | undefined;
  readonly carried?: readonly CarriedPart[];
  /** Sentences about what the tasks of `continue` take over. */
  readonly continued?: readonly string[];
  readonly store: QueueStore;
  readonly reader: QueueReader;
  /** The number of tasks of arrays that an earlier submission has created. */
  readonly existing: number;
  readonly transfer: Transfer;
  /** The IDs of the tasks that need so much memory that even the largest node may not have it free. */
  readonly tight: readonly string[];
}

export interface SubmitOptions {
  readonly signal: AbortSignal;
  readonly onPut?: (done: number) => void;
  readonly onSent?: (folder: PackedFolder, bytes: number) => void;
  /** `isNew` is false if the bucket already had the folder. */
  readonly onUploaded?: (folder: PackedFolder, isNew: boolean) => void;
}

/** Changes nothing. @throws UserError if the cluster cannot run a task */
export async function checkTasks(session: Session, access: ClusterAccess, submission: Submission): Promise<Accepted> {
  const cluster = await openCluster(access, session, { needsSize: false });
  const { name, spec } = cluster;
  const { store, reader } = await cluster.tasks();
  const { givenIds, folders } = submission;
  let { tasks } = submission;
  const room = await roomOf(session, spec);
  tasks.forEach((task, index) => {
    const problem = whyUnfit(task, spec, room);
    if (problem !== null) throw new UserError(`${nameOfTask(submission, index)} ${problem}`);
  });
  const client = await session.client('s3');
  const transfer = transferWith(client, spec.bucket);
  const place = { cluster: name, store, reader, transfer };
  let { arrays } = submission;
  if (givenIds) {
    const members = [...arrays].flatMap(([id, indexes]) => indexes.map((index) => memberId(id, index)));
    const producers = tasks.flatMap(({ data }) => data.flatMap((url) => producerOf(url) ?? []));
    const known = await reader.read([...tasks.map(({ id }) => id), ...members, ...producers]);
    const other = await findOtherWork(store, tasks, arrays, known.tasks);
    const asEarlier = other && packedAsEarlier(submission, other);
    if (asEarlier !== null) return checkTasks(session, access, asEarlier);
    if (other !== null) throw new UserError(await otherWorkText(place, other, submission));
    refuseUsed(tasks, known.tasks, name);
    arrays = missingMembers(arrays, known.tasks, name);
    tasks = freshRuns(tasks, known.leftovers);
  }
  const tooNew = (await findUnsupported(session, name, tasks)) ?? (await findTooNew(client, spec.bucket, tasks));
  if (tooNew !== null) throw new UserError(`${submission.placeOf(tooNew.index)} ${tooNew.problem}`);
  const { carried, notes: continued, ...planned } = await planContinuations(place, { ...submission, tasks }, arrays);
  tasks = planned.tasks;
  const subjectOf = (index: number): string => `${submission.placeOf(index)}: ${tasks[index]?.id}`;
  const plan = await planTasks({ store, reader }, tasks, { arrays, subjectOf });
  const existing = [...submission.arrays].reduce(
    (sum, [id, all]) => sum + all.length - (arrays.get(id)?.length ?? 0),
    0,
  );
  const tight = tasks.filter((task) => room.allowed !== undefined && mayNotFit(task, room.allowed)).map(({ id }) => id);
  return {
    cluster: name,
    tasks,
    plan,
    carried,
    continued,
    store,
    reader,
    existing,
    transfer,
    tight,
    folders,
    givenIds,
    arrays,
  };
}

/** An array of an earlier release has the same files in another archive. Returns null if more differs than that. */
export function packedAsEarlier(submission: Submission, { task, oldWorkdir }: OtherWork): Submission | null {
  const folder = submission.folders.find(({ sha256 }) => sha256 === task.workdir?.sha256);
  const earlier = folder !== undefined && oldWorkdir?.bytes === folder.bytes ? withoutModes(folder) : null;
  if (earlier === null || earlier.sha256 !== oldWorkdir?.sha256) return null;
  const repack = (one: TaskSpec): TaskSpec =>
    one.workdir !== undefined && one.workdir.sha256 === folder?.sha256
      ? { ...one, workdir: { ...one.workdir, sha256: earlier.sha256 } }
      : one;
  const folders = submission.folders.map((one) => (one === folder ? earlier : one));
  return { ...submission, tasks: submission.tasks.map(repack), folders };
}

/** @throws errors of the SDK while it uploads the folders */
export async function submitTasks(
  accepted: Omit<Accepted, 'reader' | 'existing' | 'tight'>,
  options: SubmitOptions,
): Promise<PutEnd> {
  const { tasks, store, transfer, folders, givenIds, arrays, plan, carried } = accepted;
  const { signal, onSent, onUploaded } = options;
  for (const folder of folders) {
    if (signal.aborted) break;
    const upload = uploadFolder(store, transfer, folder, { signal, onSent: (bytes) => onSent?.(folder, bytes) });
    const isNew = await upload.catch((error: unknown) => {
      if (signal.aborted) return null;
      throw error;
    });
    if (isNew !== null) onUploaded?.(folder, isNew);
  }
  return putTasks(store, tasks, {
    signal,
    checkIds: givenIds,
    now: Date.now,
    arrays,
    plan,
    carried,
    ...(options.onPut === undefined ? {} : { onPut: options.onPut }),
  });
}
