/** Submits tasks: checks all of them against the cluster, uploads their files, and adds them to the queue. */

import type { S3Client } from '@aws-sdk/client-s3';
import { freshRuns, missingMembers, refuseArrayIds, refuseUsed } from '@synkti/aws/tasks/ids';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import { roomOf, tasksOf, whyUnfit } from '@synkti/aws/tasks/room';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { type Transfer, transferWith } from '@synkti/aws/transfer';
import { type ClusterAccess, openCluster, type Session } from '@synkti/client';
import type { Advice } from '@synkti/client/terminal';
import { adviceWithoutApp } from '@synkti/client/up';
import type { Spec } from '@synkti/core/spec/spec';
import { clusterSecretIn, clusterSecretsOf, setSecretCommand } from '@synkti/core/tasks/cluster-secrets';
import type { GatePlan } from '@synkti/core/tasks/gates/plan';
import { memberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { producerOf } from '@synkti/core/tasks/queue/fields';
import { withPins } from '@synkti/core/tasks/queue/metadata';
import type { Run, TaskSpec } from '@synkti/core/tasks/queue/task';
import { hasSoftware } from '@synkti/core/tasks/versions/pins';
import { UserError } from '@synkti/core/text/user-error';
import { TaskFiles } from '../continue/files.ts';
import { writeHints } from '../continue/newer-work.ts';
import { planContinuations } from '../continue/plan.ts';
import type { CarriedPart, Comparison } from '../continue/plan-types.ts';
import { uploadData } from '../data/data-upload.ts';
import { type HashedData, type HashOptions, hashData } from '../data/local-data.ts';
import type { KeptWaitOptions } from '../download/kept-files.ts';
import { otherWorkText } from '../repeat/id-in-use.ts';
import { findOtherWork } from '../repeat/same-work.ts';
import { type PackedFolder, uploadFolder } from '../upload/workdir.ts';
import { adviseOnSubmission } from './advice.ts';
import { planTasks } from './after.ts';
import { readSupport, refuseUnsupported } from './cluster-features.ts';
import { mayHaveMetadata, withLabels } from './labels.ts';
import { ignoresOnDemand, withoutOnDemand } from './on-demand.ts';
import { type PutEnd, putTasks } from './put.ts';
import { nameOfTask, type Submission } from './submission.ts';

/** Tasks that the cluster accepts. */
export interface AcceptedSubmission extends Pick<Submission, 'folders' | 'givenIds' | 'arrays'> {
  readonly cluster: string;
  readonly tasks: readonly TaskSpec[];
  readonly plan?: GatePlan | undefined;
  readonly carried?: readonly CarriedPart[];
  /** Sentences about what the tasks of `continue` take over. */
  readonly continued?: readonly string[];
  readonly comparisons?: readonly Comparison[];
  readonly store: QueueStore;
  readonly reader: QueueReader;
  /** The number of tasks of arrays that an earlier submission has created. */
  readonly existing: number;
  /** The runs of those tasks. */
  readonly basis?: readonly Run[];
  readonly transfer: Transfer;
  readonly client: S3Client;
  readonly data: readonly HashedData[];
}

export interface SubmitOptions {
  readonly signal: AbortSignal;
  /** This is called once if another command keeps the IDs for more than a moment. */
  readonly onWait?: () => void;
  readonly onPut?: (done: number) => void;
  readonly onSent?: (folder: PackedFolder, bytes: number) => void;
  /** `isNew` is false if the bucket already had the folder. */
  readonly onUploaded?: (folder: PackedFolder, isNew: boolean) => void;
  readonly onDataSent?: (data: HashedData, bytes: number, total: number) => void;
  /** `bytes` counts what the bucket lacked. */
  readonly onDataUploaded?: (data: HashedData, bytes: number) => void;
}

export interface CheckOptions extends HashOptions, Pick<KeptWaitOptions, 'onWait'> {
  /** This gets the advice of `adviseOnSubmission` once the submission has passed all checks. */
  readonly onAdvice?: ((advice: readonly Advice[]) => void) | undefined;
}

const SECRETS_TIMEOUT_MS = 5_000;

/**
 * Checks a submission against the cluster and its queue, hashes its data, and plans its gates and continuations. It
 * changes nothing.
 * @throws UserError if the cluster cannot run a task
 */
export async function checkTasks(
  session: Session,
  access: ClusterAccess,
  given: Submission,
  { onWait, onAdvice, ...hashing }: CheckOptions = {},
): Promise<AcceptedSubmission> {
  const cluster = await openCluster(access, session, { needsSize: false });
  const { name, spec } = cluster;
  const { store, reader } = await cluster.tasks();
  const listed = ignoresOnDemand(session, spec) ? { ...given, tasks: given.tasks.map(withoutOnDemand) } : given;
  const { givenIds, folders } = listed;
  const [room, support] = await Promise.all([roomOf(session, spec), readSupport(session, name)]);
  refuseUnsupported(support, listed.tasks, listed.placeOf);
  for (const [index, task] of listed.tasks.entries()) {
    const problem = whyUnfit(task, spec, room);
    if (problem === null) continue;
    throw new UserError(`${nameOfTask(listed, index)} ${await adviceWithoutApp(cluster, task, problem)}`);
  }
  const client = await session.client('s3');
  const transfer = transferWith(client, spec.bucket);
  // Reading the data can take minutes, so it comes after the checks that do not need it.
  const hashed = await hashData(listed.tasks, listed.localData, hashing);
  const submission = { ...listed, ...hashed };
  let { tasks } = submission;
  const waiting = { leaseMs: tasksOf(spec).leaseMs, signal: hashing.signal, onWait };
  const queue = { cluster: name, store, reader, transfer, waiting };
  let { arrays } = submission;
  let basis: readonly Run[] = [];
  if (givenIds) {
    const members = [...arrays].flatMap(([id, indexes]) => indexes.map((index) => memberId(id, index)));
    const producers = tasks.flatMap(({ data }) => data.flatMap((url) => producerOf(url) ?? []));
    const known = await reader.read([...tasks.map(({ id }) => id), ...members, ...producers]);
    const other = await findOtherWork(store, tasks, arrays, known.tasks, new TaskFiles(queue, folders, []));
    if (other !== null) throw new UserError(await otherWorkText(queue, other, submission));
    refuseUsed(tasks, known.tasks, name);
    refuseArrayIds(
      tasks.filter(({ id }) => !arrays.has(id)),
      known.tasks,
    );
    arrays = missingMembers(arrays, known.tasks, name);
    tasks = freshRuns(tasks, known.leftovers);
    const named = new Set(members);
    basis = known.tasks.filter(({ id }) => named.has(id));
  }
  await refuseUnsetSecrets(session, spec, tasks);
  tasks = withSharedPins(withLabels(tasks, folders), submission.arrays);
  const { carried, notes: continued, ...planned } = await planContinuations(queue, { ...submission, tasks }, arrays);
  tasks = planned.tasks;
  const subjectOf = (index: number): string => `${submission.placeOf(index)}: ${tasks[index]?.id}`;
  const plan = await planTasks({ store, reader }, tasks, { arrays, subjectOf });
  const existing = [...submission.arrays].reduce(
    (sum, [id, all]) => sum + all.length - (arrays.get(id)?.length ?? 0),
    0,
  );
  onAdvice?.(await adviseOnSubmission(cluster, room, given));
  return {
    cluster: name,
    tasks,
    plan,
    carried,
    continued,
    store,
    reader,
    existing,
    basis,
    transfer,
    client,
    data: planned.data,
    comparisons: planned.comparisons,
    folders,
    givenIds,
    arrays,
  };
}

/**
 * Lets the single tasks of one file share the first one's pinned versions, unless they continue another task. An array
 * needs a set of its own, because it can be extended.
 */
function withSharedPins(tasks: readonly TaskSpec[], arrays: Submission['arrays']): readonly TaskSpec[] {
  const [first, ...others] = tasks.filter(
    (task) => hasSoftware(task) && task.continues === undefined && !arrays.has(task.id),
  );
  if (first === undefined) return tasks;
  const sharing = new Set(others.filter(mayHaveMetadata));
  return tasks.map((task) => (sharing.has(task) ? withPins(task, { set: first.id }) : task));
}

/**
 * How often a submission is tried. Each further round means that yet another command has added members to the same
 * array.
 */
const MAX_ROUNDS = 10;

/**
 * Checks a submission and sends it. If another command has taken an ID in between, it starts over. So it ends as if it
 * had come second: with the reason for a refusal, or with the members that its array still lacks.
 */
export async function checkAndSubmit<T>(
  check: () => Promise<T>,
  submit: (accepted: T) => Promise<PutEnd>,
): Promise<{ readonly accepted: T; readonly end: PutEnd }> {
  for (let round = 1; ; round++) {
    const accepted = await check();
    const end = await submit(accepted);
    if (end.type === 'put' || end.why !== 'overtaken' || round === MAX_ROUNDS) return { accepted, end };
  }
}

/**
 * Uploads the folders and the data of an accepted submission, and then adds its tasks to the queue.
 * @throws errors of the SDK while it uploads the files, and UserError if the data changes meanwhile
 */
export async function submitTasks(
  accepted: Omit<AcceptedSubmission, 'reader' | 'existing'> & Partial<Pick<AcceptedSubmission, 'reader'>>,
  options: SubmitOptions,
): Promise<PutEnd> {
  const { tasks, store, transfer, folders, givenIds, arrays, plan, carried } = accepted;
  const { signal, onSent, onUploaded } = options;
  const unlessAborted = (error: unknown): null => {
    if (signal.aborted) return null;
    throw error;
  };
  // The files come before the tasks, because a node can claim a task as soon as it is in the queue.
  for (const folder of folders) {
    if (signal.aborted) break;
    const upload = uploadFolder(store, transfer, folder, { signal, onSent: (bytes) => onSent?.(folder, bytes) });
    const isNew = await upload.catch(unlessAborted);
    if (isNew !== null) onUploaded?.(folder, isNew);
  }
  for (const data of accepted.data) {
    const onSent = (bytes: number, total: number): void => options.onDataSent?.(data, bytes, total);
    const bytes = await uploadData(accepted, data, { signal, onSent }).catch(unlessAborted);
    if (bytes !== null) options.onDataUploaded?.(data, bytes);
  }
  await writeHints(transfer, tasks, signal).catch(unlessAborted);
  return putTasks(store, tasks, {
    signal,
    checkIds: givenIds,
    basis: accepted.basis,
    reader: accepted.reader,
    onWait: options.onWait,
    now: Date.now,
    arrays,
    plan,
    carried,
    ...(options.onPut === undefined ? {} : { onPut: options.onPut }),
  });
}

/**
 * Refuses tasks whose secrets of the cluster have no value, before a node starts for them. `grantSubmit` does not allow
 * this check. If it cannot be made, the node reports a missing secret.
 * @throws UserError
 */
async function refuseUnsetSecrets(session: Session, spec: Spec, tasks: readonly TaskSpec[]): Promise<void> {
  const { cluster } = spec;
  // `up --secret` gives these to every task.
  const shared = Object.entries(tasksOf(spec).secrets ?? {}).filter(
    ([name, arn]) => clusterSecretIn(cluster, arn) === name,
  );
  const names = [...clusterSecretsOf(tasks), ...shared.map(([name]) => name)];
  if (names.length === 0) return;
  const { stateOf } = await import('@synkti/client');
  const store = { client: await session.client('secrets'), cluster };
  const options = { abortSignal: AbortSignal.timeout(SECRETS_TIMEOUT_MS) };
  for (const name of names) {
    const state = await stateOf(store, name, options).catch(() => null);
    if (state === null) return;
    if (state === 'set') continue;
    throw new UserError(
      `Cluster "${cluster}" has no secret ${name}. To set it, run:\n  ${setSecretCommand(cluster, name)}`,
    );
  }
}
