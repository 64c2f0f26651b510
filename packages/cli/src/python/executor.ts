/**
 * What `synkti.Executor` asks for. Its work is one ordinary array, which grows by a member for each batch of calls. The
 * calls are the local data of the members, and their outcomes are the output. python/synkti/_calls has the formats.
 */
import { existsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { inParallel } from '@synkti/aws/parallel';
import { madeUpId, pickKnown } from '@synkti/aws/tasks/ids';
import { isFinal, type TaskView } from '@synkti/aws/tasks/view';
import { memberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { CALL_OUTCOMES } from '@synkti/core/tasks/queue/files/task-folders';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { isProtectedValue } from '@synkti/core/text/credentials';
import { UserError } from '@synkti/core/text/user-error';
import { wallMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';
import {
  callsAtOnce,
  type EarlierBatch,
  HASH_SEED,
  hasHashSeed,
  readEarlierWork,
  refuseOtherPython,
  withHashSeed,
} from '@synkti/jobs/calls';
import { FolderDownload, keptCommand, listCheckpoint, listOutput, ObjectGone } from '@synkti/jobs/download';
import { pauseWarnings, readVersions } from '@synkti/jobs/reports';
import type { RunRequest } from '@synkti/jobs/run';
import {
  checkTasks,
  createDataLister,
  type HashedData,
  hashData,
  type PackedFolder,
  type Submission,
  uploadData,
} from '@synkti/jobs/submit';
import { type Context, type Target, withConnection } from './places.ts';
import { plan, put, stateOf, TASK_METHODS, type TaskState } from './tasks.ts';

interface OpenRequest extends RunRequest {
  /** The Executor's temporary folder, which also identifies it. */
  readonly spool: string;
  readonly name: string | null;
  readonly python: string;
  /** The PYTHONHASHSEED of the calling program. */
  readonly hashSeed: string | null;
  readonly maxWorkers: number | null;
  /** The limit for one call, if the user gave it as a text. */
  readonly timeLimit: string | null;
  /** If this is true, the checkpoint of a task is that of its call, and has no outcomes. */
  readonly hasCheckpoints: boolean;
}

interface Opened {
  readonly id: string;
  readonly callsAtOnce: number;
  readonly maxPacks: number;
  readonly earlier: readonly EarlierBatch[];
  readonly cancelCommand: string;
  readonly logsCommand: string;
  readonly timeLimitSeconds: number | null;
  /** The folder that is sent. */
  readonly project: string;
  /** A copy of its archive, from which the program learns what the nodes have. */
  readonly archive: string;
}

interface Work extends Pick<OpenRequest, 'spool' | 'name' | 'hasCheckpoints'> {
  readonly target: Target;
  readonly submission: Submission;
  readonly template: TaskSpec;
  /** The URL of each file that is in the bucket. */
  readonly uploaded: Map<string, string>;
  /** The checkpoint of each open task that was downloaded last. */
  readonly manifests: Map<string, string>;
  /** When the versions of a finished batch were last read, by its node. */
  readonly versionChecks: Map<string, number>;
  /** The notes that the user has got. */
  readonly notes: Set<string>;
}

/** Batches that share their data, and so one submission. */
interface Wave {
  readonly spool: string;
  readonly indexes: readonly number[];
  readonly paths: readonly string[];
}

interface Watched {
  readonly index: number;
  /** The names of the files of outcomes that the program has. */
  readonly seen: readonly string[];
}

const works = new Map<string, Work>();

export const EXECUTOR_METHODS = {
  async openExecutor(context: Context, request: OpenRequest): Promise<Opened> {
    const { session, cluster, store, signal, target, note, suggest } = context;
    const { spool, name, maxWorkers, hasCheckpoints } = request;
    const fields = {
      cpus: 1,
      ...request.fields,
      id: name ?? madeUpId('calls'),
      // Named work goes on without its program, so the queue has to keep the limit.
      array: name === null || maxWorkers === null ? '0-1' : `0-1%${Math.min(maxWorkers, BOUNDS.maxRunning)}`,
      timeLimit: request.timeLimit ?? undefined,
      output: CALL_OUTCOMES,
      // python/synkti/_calls/task.py replaces the marker, and stops on SIGTERM.
      checkpoint: hasCheckpoints ? {} : { folder: CALL_OUTCOMES, interval: 'none', notify: 'none' },
    };
    // This file stands for the calls, so that the cluster is checked for all that they need.
    const lastData = [join(spool, 'calls')];
    const { choices, ...planned } = await plan(
      context,
      { ...request, fields, lastData },
      request.hashSeed === null ? [] : [HASH_SEED],
    );
    // The task's program applies the limit to each call.
    const { timeLimitMs, ...task } = planned.task;
    const submission = { ...planned.submission, tasks: [task] };
    const project = submission.folders[0] as PackedFolder;
    const archive = join(spool, 'project.zip');
    await writeFile(archive, project.body);
    await refuseOtherPython(cluster, task, request.python);
    const accepted = await checkTasks(
      session,
      { cluster: cluster.name },
      { ...submission, givenIds: false },
      { signal },
    );
    const chosen = { ...task, data: accepted.tasks[0]?.data.slice(0, -1) ?? [] };
    const members = async (): Promise<readonly TaskView[]> =>
      name === null ? [] : pickKnown([name], (await context.read([name])).tasks).tasks;
    const earlier = await readEarlierWork(store, members, { template: chosen, project, spool });
    const isGiven = hasHashSeed(task, cluster.spec, project.body);
    const { task: template, notes } = withHashSeed(chosen, {
      isGiven,
      stored: earlier.hashSeed,
      callers: request.hashSeed,
    });
    for (const text of notes) note(text);
    for (const data of accepted.data.slice(0, -1)) await uploadData(accepted, data, { signal });
    works.set(spool, {
      spool,
      name,
      hasCheckpoints,
      target,
      submission,
      template,
      uploaded: new Map(),
      manifests: new Map(),
      versionChecks: new Map(),
      notes: new Set(),
    });
    const where = session.local ? 'this machine' : `cluster ${cluster.name} (${session.endpoint ?? session.region})`;
    note(
      `${task.id} runs on ${where}.\nEach call: ${choices.resources.split(';')[0]}.\nPackages: ${choices.packages}.`,
    );
    return {
      id: task.id,
      callsAtOnce: callsAtOnce(cluster.spec, task),
      maxPacks: BOUNDS.data - task.data.length,
      earlier: earlier.batches,
      timeLimitSeconds: timeLimitMs == null ? null : timeLimitMs / SECOND_MS,
      project: project.folder,
      archive,
      cancelCommand: suggest(`synkti tasks cancel ${task.id}`),
      logsCommand: suggest(`synkti tasks logs ${task.id}`),
    };
  },

  /** Returns the names of the variables whose values no call may contain, each with the command that stores it. */
  async findCredentials({ suggest }: Context, { variables }: { readonly variables: Record<string, string> }) {
    const found = Object.entries(variables).filter(
      ([name, value]) => isProtectedValue(name, value) && !existsSync(value),
    );
    return found.map(([name]) => [name, suggest(`synkti secrets set ${name}`)]);
  },

  async submitWave(context: Context, { spool, indexes, paths }: Wave): Promise<void> {
    const work = works.get(spool) as Work;
    const { template, submission } = work;
    if (Math.max(...indexes) > BOUNDS.arrayIndex) {
      throw new UserError(
        `This Executor has reached its limit of ${BOUNDS.arrayIndex + 1} tasks. Create a new one to submit more calls.`,
      );
    }
    const urls = await inParallel(paths, (path) => upload(context, work, path), { atOnce: 4 });
    const task = { ...template, submittedMs: wallMs(Date.now()), data: [...template.data, ...urls] };
    const arrays = new Map([[task.id, indexes]]);
    await put(context, { ...submission, tasks: [task], arrays, localData: [], givenIds: work.name !== null });
  },

  /** Downloads the new outcomes of each batch into the folder with its index, and then returns its state. */
  async collect(
    context: Context,
    { spool, batches }: { spool: string; batches: readonly Watched[] },
  ): Promise<readonly (TaskState | null)[]> {
    const work = works.get(spool) as Work;
    const ids = batches.map(({ index }) => memberId(work.template.id, index));
    const snapshot = await context.read(ids);
    const { tasks } = pickKnown(ids, snapshot.tasks);
    const byId = new Map(tasks.map((task) => [task.id, task]));
    if (tasks.every(({ state }) => state === 'waiting'))
      context.note((await context.whyWaiting(tasks, snapshot.nowMs)) ?? '');
    await context.reportIdle(tasks, snapshot.nowMs, context.note);
    // A batch delivers results while it runs, so this does not wait for its end.
    for (const task of tasks) for (const text of pauseWarnings([task])) context.note(text);
    if (tasks.some(({ lease }) => lease?.hasKeptFiles)) {
      const command = context.suggest(`  ${keptCommand(work.template.id, 'done')}`);
      noteOnce(context, work, `Calls have written files. To download them when all calls have ended:\n${command}`);
    }
    return inParallel(batches, async (batch, at) => {
      const task = byId.get(ids[at] ?? '');
      if (task !== undefined) await downloadOutcomes(context, work, task, batch);
      if (task !== undefined && isFinal(task.state)) await noteVersionChanges(context, work, task);
      return task === undefined ? null : stateOf(context, task);
    });
  },
};

export function closeExecutor({ spool }: { readonly spool: string }): void {
  works.delete(spool);
}

/** Nobody could ever read the results of an Executor without a name whose program was killed. */
export async function cancelUnnamedWork(): Promise<void> {
  for (const { name, target, template, spool, uploaded } of works.values()) {
    if (name === null && uploaded.size > 0)
      await withConnection(target, {}, (connection) => TASK_METHODS.cancel(connection, template)).catch(() => {});
    await rm(spool, { recursive: true, force: true });
  }
}

/** Returns the URL of a file as local data. The file is deleted, because later batches need only that URL. */
async function upload(
  { session, store, signal }: Context,
  { template, uploaded }: Work,
  path: string,
): Promise<string> {
  const known = uploaded.get(path);
  if (known !== undefined) return known;
  const lister = createDataLister();
  const added = lister.add(path, undefined);
  if (!added.ok) throw new UserError(`Cannot send the calls: ${added.error}.`);
  const { tasks, data } = await hashData([{ ...template, data: [added.value.url] }], lister.folders, { signal });
  await uploadData({ store, client: await session.client('s3') }, data[0] as HashedData, { signal });
  const url = tasks[0]?.data[0] as string;
  uploaded.set(path, url);
  await rm(path);
  return url;
}

/** The batches of one node share their packages, and an Executor can have thousands of batches. */
const VERSION_CHECK_MS = 60 * SECOND_MS;

async function noteVersionChanges(context: Context, work: Work, task: TaskView): Promise<void> {
  const nodes = task.lease?.attempts.map(({ instanceId }) => instanceId).join() ?? '';
  if (Date.now() - (work.versionChecks.get(nodes) ?? 0) < VERSION_CHECK_MS) return;
  work.versionChecks.set(nodes, Date.now());
  for (const text of (await readVersions(context.store, [task], work.template)).changes) noteOnce(context, work, text);
}

function noteOnce({ note }: Context, { notes }: Work, text: string): void {
  if (!notes.has(text)) note(text);
  notes.add(text);
}

async function downloadOutcomes(
  { session, store, signal }: Context,
  work: Work,
  task: TaskView,
  { index, seen }: Watched,
): Promise<void> {
  const output = task.state === 'done' ? task.lease?.output : undefined;
  const saved = work.hasCheckpoints ? null : task.lease?.checkpoint;
  const isNew = saved != null && saved.manifest !== work.manifests.get(task.id);
  const folder = join(work.spool, String(index));
  const options = { client: await session.client('s3'), bucket: store.bucket, folder, signal };
  const download = new FolderDownload({ ...options, force: true, isAtomic: true, onProgress: () => {} });
  try {
    const remote = output ? await listOutput(store, task, output) : isNew ? await listCheckpoint(store, saved) : null;
    if (remote !== null)
      await download.download({ ...remote, files: remote.files.filter(({ path }) => !seen.includes(path)) });
    if (isFinal(task.state)) work.manifests.delete(task.id);
    else if (isNew) work.manifests.set(task.id, saved.manifest);
  } catch (error) {
    // A newer checkpoint or the output has replaced this one, and has all of its files.
    if (output !== undefined || !(error instanceof ObjectGone)) throw error;
  } finally {
    download.close();
  }
}
