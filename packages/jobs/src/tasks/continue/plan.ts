/** Decides what each task of `submit --continue` takes over: see core/tasks/queue/continuation/continuation-format.ts. It changes nothing. */

import { setTimeout as sleep } from 'node:timers/promises';
import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import { byName, pick } from '@synkti/aws/tasks/ids';
import type { Snapshot } from '@synkti/aws/tasks/reader';
import { endedMs, type TaskView } from '@synkti/aws/tasks/view';
import { wrap } from '@synkti/client/terminal';
import { droppedRequests } from '@synkti/core/tasks/continuation/changes';
import { groupSources, withoutContinuation } from '@synkti/core/tasks/queue/continuation/continuation';
import { dataIdentity, localDataOf } from '@synkti/core/tasks/queue/data/data-urls';
import {
  checkpointPathOf,
  hasAutomaticCheckpoints,
  unsavedOutputOf,
} from '@synkti/core/tasks/queue/files/task-folders';
import { withPins } from '@synkti/core/tasks/queue/metadata';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { pinSetOf, previousPinSetsOf } from '@synkti/core/tasks/versions/pins';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { SECOND_MS } from '@synkti/core/units';
import type { HashedData } from '../data/local-data.ts';
import { waitForKeptFiles } from '../download/kept-files.ts';
import { specReader } from '../repeat/same-work.ts';
import type { Submission } from '../submit/submission.ts';
import { arrayPartKey, distinctBy, findDifferences } from './compare.ts';
import { TaskFiles } from './files.ts';
import { startText } from './local-checkpoint.ts';
import { newerWorkText } from './newer-notes.ts';
import { findNewerWork, relativeToArray } from './newer-work.ts';
import { asSource, findOrigins, type Origin } from './origins.ts';
import { planArray } from './plan-array.ts';
import type { CarriedPart, Comparison, ContinuationPlan, ContinuationQueue, Continuations } from './plan-types.ts';
import { type ContinueRequest, refuseUnsuitableSource, refuseUnusableCheckpoints } from './refusals.ts';

export interface ContinuedSubmission
  extends Pick<Submission, 'tasks' | 'arrays' | 'fromStart' | 'folders' | 'commandWith'> {
  readonly data?: readonly HashedData[];
}

/**
 * Returns the submitted tasks with the sources that they continue from, the members that are carried over, and notes
 * for the user.
 * @param missing the indexes of each array that no earlier submission has created.
 * @throws UserError
 */
export async function planContinuations(
  queue: ContinuationQueue,
  submission: ContinuedSubmission,
  missing = submission.arrays,
): Promise<Continuations> {
  const names = [...new Set(submission.tasks.flatMap(({ continues }) => continues?.id ?? []))];
  const { folders, data = [] } = submission;
  if (names.length === 0) return { tasks: submission.tasks, carried: [], notes: [], comparisons: [], data };
  const predecessors = submission.tasks.flatMap(({ continues, after = [] }) => (continues === undefined ? [] : after));
  const { tasks: known, otherIds, nowMs } = await readAfterKeptFiles(queue, [...names, ...predecessors]);
  pick(names, known, queue.cluster, otherIds);
  const find = byName(known);
  const runs = new Map<string, TaskView[]>();
  for (const view of known) runs.get(view.id)?.push(view) ?? runs.set(view.id, [view]);
  const runsOf = (name: string): TaskView[][] => find(name).map(({ id }) => runs.get(id) ?? []);
  const newerWork = await findNewerWork(queue, names);
  const files = new TaskFiles(queue, folders, data);
  const readSpec = specReader(queue.store);
  const all = {
    tasks: [] as TaskSpec[],
    carried: [] as CarriedPart[],
    notes: [] as string[],
    comparisons: [] as Comparison[],
  };
  for (const task of submission.tasks) {
    const name = task.continues?.id;
    if (name === undefined) {
      all.tasks.push(task);
      continue;
    }
    const { id } = task;
    const [indexes, fromStart] = [submission.arrays.get(id), submission.fromStart.has(id)];
    const request = { ...submission, task, name, indexes, fromStart, files, runsOf };
    const old = find(name);
    // An array can be submitted in several ranges.
    const newer = relativeToArray(task, indexes, newerWork.get(name)).filter((one) => one.id !== id);
    const plan = await planTaskOrArray(queue, request, old, missing.get(id)).catch((error) => {
      const text = newerWorkText(name, newer);
      throw error instanceof UserError && text !== null
        ? new UserError([error.message, ...wrap(`Note: ${text}`, 80)].join('\n'))
        : error;
    });
    let found = await inParallel(old, readSpec);
    // A node can archive a task that has just ended between the two reads.
    if (found.includes(null)) found = await inParallel(byName((await queue.reader.read([name])).tasks)(name), readSpec);
    const specs = found.filter((spec) => spec !== null);
    const differences = [...(await findDifferences(queue, request, specs, plan.kept)), ...plan.members];
    const saved = plan.kept.filter(({ checkpoint }) => checkpoint !== null);
    all.tasks.push(
      await files.withDataTimes(
        withPreviousPins(plan.task, specs[0]),
        saved.map(({ spec }) => spec),
        editedMs(saved, nowMs),
      ),
    );
    all.carried.push(...plan.carried);
    all.notes.push(
      ...plan.notes,
      ...changedDataNote(task, saved),
      ...unsavedOutputNote(saved),
      ...(await droppedRequestNotes(queue, request, old)),
    );
    all.comparisons.push({ id, name, differences, outdated: plan.outdated, newer });
  }
  // A retry runs a carried member with the data of the others, so that the submission needs only one listing.
  const dataOf = new Map(all.tasks.map((task) => [task.id, task.data]));
  const carried = all.carried.map((part) => ({
    ...part,
    task: { ...part.task, data: dataOf.get(part.task.id) ?? [] },
  }));
  const urls = new Set([...dataOf.values()].flat());
  return { ...all, carried, data: [...new Set([...urls].flatMap((url) => files.uploadOf(url) ?? []))] };
}

/** Adds the old task's sets of pinned versions to the new task's metadata, so that nodes can name the changes. */
function withPreviousPins(task: TaskSpec, old: TaskSpec | undefined): TaskSpec {
  const previousSets = old === undefined ? [] : [pinSetOf(old), ...previousPinSetsOf(old)];
  return previousSets.every((set) => set === task.continues?.id) ? task : withPins(task, { previousSets });
}

/**
 * Reads the queue once the canceled tasks have uploaded their kept files. A task that keeps its files writes and saves
 * after its cancellation, and the time of the reading must be later.
 */
async function readAfterKeptFiles(
  { store, reader, waiting }: ContinuationQueue,
  names: readonly string[],
): Promise<Snapshot> {
  const first = await reader.read(names);
  const keepers = first.tasks.filter(({ lease }) => lease?.keepsFiles);
  if (waiting === undefined || keepers.length === 0) return first;
  await inParallel(keepers, (view) => waitForKeptFiles(store, view, { ...waiting, nowMs: first.nowMs }));
  await sleep(SECOND_MS);
  return reader.read(names);
}

/**
 * Returns a time after all writes of these runs. The submitter's clock can be wrong, so it is that of S3. S3 rounds it down
 * to seconds, and a run can have ended within that second.
 */
const editedMs = (origins: readonly Origin[], nowMs: number): number =>
  Math.min(
    nowMs + SECOND_MS,
    origins.reduce((last, { view }) => Math.max(last, (endedMs(view) ?? 0) + 1), nowMs),
  );

async function planTaskOrArray(
  queue: ContinuationQueue,
  request: ContinueRequest,
  old: readonly TaskView[],
  missing?: readonly number[],
): Promise<ContinuationPlan> {
  refuseUnsuitableSource(request, old);
  return request.indexes ? planArray(queue, request, old, missing) : planSingleTask(queue, request, old);
}

/**
 * Names the requests of the old task that the new one drops. The parts of an array can differ in their requests. Those
 * of a member that has work left matter most.
 */
async function droppedRequestNotes(
  { store }: ContinuationQueue,
  { task, name }: ContinueRequest,
  old: readonly TaskView[],
): Promise<string[]> {
  const view = old.find(({ state }) => state !== 'done') ?? old[0];
  const spec = view === undefined ? null : await specOf(store, view);
  return spec === null ? [] : droppedRequests(name, withoutContinuation(spec), task);
}

/**
 * Plans a single task that starts from the old one's last checkpoint, or without one, from the beginning.
 *
 * @throws UserError
 */
async function planSingleTask(
  queue: ContinuationQueue,
  request: ContinueRequest,
  old: readonly TaskView[],
): Promise<ContinuationPlan> {
  const { task, name, fromStart } = request;
  const origins = fromStart ? [] : (await findOrigins(queue, old)).filter(({ checkpoint }) => checkpoint !== null);
  await refuseUnusableCheckpoints(queue, request, origins);
  const [origin] = origins;
  const sources = groupSources(origin === undefined ? [] : [[0, asSource(origin)]]);
  const reason = fromStart ? '' : `, because ${name} has saved no checkpoint`;
  const start =
    origin === undefined
      ? `starts from ${startText(task, request.folders)}${reason}`
      : `continues from the last checkpoint of ${origin.spec.id}`;
  const continues = { id: name, sources };
  return { task: { ...task, continues }, carried: [], notes: [`${task.id} ${start}.`], kept: origins, members: [] };
}

/**
 * Warns if the saved work was done with another version of the data. The result mixes two versions of the data, which
 * matters more than other differences.
 */
function changedDataNote({ data }: TaskSpec, origins: readonly Origin[]): string[] {
  const old = distinctBy(origins, ({ spec }) => arrayPartKey(spec)).map(({ spec }) => spec.data);
  const changed = data.flatMap((url, entry) => {
    const name = localDataOf(url)?.name;
    const differs = (other: string): boolean => dataIdentity(other) !== dataIdentity(url);
    const isEdited = (all: readonly string[]): boolean =>
      all.some((one) => localDataOf(one)?.name === name) && all.every(differs);
    if (name !== undefined && old.some(isEdited)) return { path: `./${name}`, isLocal: true };
    const isReplaced = old.some((all) => differs(all[entry] ?? url));
    return isReplaced ? { path: `$SYNKTI_DATA_DIR/${entry}`, isLocal: name !== undefined } : [];
  });
  if (changed.length === 0) return [];
  const times = changed.every(({ isLocal }) => isLocal)
    ? ''
    : ' Data from S3 or from a task keeps its original modification times, so a tool such as make can keep outdated results. To drop the saved work, submit with a new ID and --from-start.';
  return [`The saved work was done with another version of ${several(changed.map(({ path }) => path))}.${times}`];
}

/**
 * Warns if the old task's output is not restored with its checkpoint. A program that writes results outside its
 * checkpoint, and skips them when it resumes, would give a partial output.
 */
function unsavedOutputNote([first]: readonly Origin[]): string[] {
  const output = first && unsavedOutputOf(first.spec);
  if (first === undefined || output === undefined || hasAutomaticCheckpoints(first.spec)) return [];
  return [
    `As after an interruption, ${checkpointPathOf(first.spec)} is restored, but not the files that were written ${output === '.' ? 'outside it' : `to ${output}`}.`,
  ];
}
