/** Reads which versions the executions of a task or an array have used: see core/tasks/versions/pins.ts. */

import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { hasVersionsInLog, versionsInLog } from '@synkti/core/stored/tasks/records';
import { LOGS, setupLogKey } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { hasSoftware, parseUsedVersions, type UsedVersions } from '@synkti/core/tasks/versions/pins';
import { compareVersions, mixedVersionNotes, type Versions } from '@synkti/core/tasks/versions/versions';
import { several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { readCopy } from './logs.ts';

export interface VersionReport {
  /** What the last executions have used. It is null if no node has recorded anything. */
  readonly versions: Versions | null;
  /** Sentences about each change, with the old and the new version. */
  readonly changes: readonly string[];
}

/** One execution, with the keys of its lists. */
interface ListedExecution {
  readonly task: TaskView;
  readonly instanceId: string;
  readonly keys: readonly string[];
  /** The key of the log of its setup, if that is the only record of its versions. */
  readonly setupLog: string | undefined;
}

interface VersionList extends UsedVersions {
  readonly subject: string;
  /** True if the list comes from a log, which lacks some packages. */
  readonly isPartial: boolean;
}

/** The most lists and logs that are read for one report. */
const MAX_READS = 40;
const UNKEPT_TEXT =
  'Their nodes did not keep the versions. To get results of one version, run the work again with a new ID.';
const OTHER_SETUP_TEXT =
  'These tasks were submitted with different files or by different releases, or their list expired.';

/**
 * Returns the versions that the last executions have used, and the changes between executions.
 * @param runs those of one task, or of the members of one array
 */
export async function readVersions(
  store: QueueStore,
  runs: readonly TaskView[],
  spec: TaskSpec | null,
): Promise<VersionReport> {
  const isInstalled = spec !== null && hasSoftware(spec);
  // Without a setup or an image, a large array is not worth a listing.
  const executions = runs.length > MAX_READS && !isInstalled ? [] : await listExecutions(store, runs);
  const own = executions.filter(({ task }) => task.carriedFrom === undefined);
  const read = cachedReader(store);
  const lists = await inParallel(own, read);
  const used = lists.flat();
  const last = used.length > 0 ? used : (await inParallel(executions, read)).flat();
  const changes = [
    ...used.flatMap(({ notes }) => notes.map(printable)),
    ...unnotedChanges(used),
    ...membersWithOtherVersions(own, lists),
  ];
  const bySubject = new Map(last.map(({ subject, versions }) => [subject, versions]));
  return {
    versions: bySubject.size === 0 ? null : Object.assign({}, ...bySubject.values()),
    changes: [...new Set(changes)],
  };
}

/** Returns the executions in the order of their starts. */
async function listExecutions(store: QueueStore, runs: readonly TaskView[]): Promise<ListedExecution[]> {
  const [first] = runs;
  if (first === undefined || runs.every(({ lease }) => lease === null)) return [];
  const isOne = runs.every(({ id }) => id === first.id);
  const { entries } = await store.list(`${LOGS}${isOne ? `${first.id}.` : `${first.array}-`}`);
  const stored = new Set(entries.map(({ key }) => key));
  const lists = new Map<string, string[]>();
  for (const key of stored) {
    const [execution = '', name] = key.split('.versions.');
    if (name !== undefined) lists.set(execution, [...(lists.get(execution) ?? []), key]);
  }
  return runs
    .flatMap((task) => (task.lease?.attempts ?? []).map((attempt) => ({ task, attempt })))
    .sort((a, b) => a.attempt.startedMs - b.attempt.startedMs)
    .map(({ task, attempt }) => ({
      task,
      instanceId: attempt.instanceId,
      keys: lists.get(`${LOGS}${task.key}/${attempt.fencingToken}`) ?? [],
      setupLog: [false, true]
        .map((isReused) => setupLogKey(task, attempt.fencingToken, isReused))
        .find((key) => stored.has(key) && hasVersionsInLog(attempt)),
    }));
}

/** Returns a function that gives the lists of an execution. It reads equal lists once, and one log of each node. */
function cachedReader(store: QueueStore): (execution: ListedExecution) => Promise<VersionList[]> {
  const known = new Map<string, Promise<VersionList[]>>();
  const once = (name: string, read: () => Promise<VersionList[]>): Promise<VersionList[]> => {
    if (!known.has(name) && known.size < MAX_READS) known.set(name, read());
    return known.get(name) ?? Promise.resolve([]);
  };
  const fromList = async (key: string, subject: string): Promise<VersionList[]> => {
    const parsed = parseUsedVersions((await store.get(key))?.body ?? '');
    return parsed.ok ? [{ ...parsed.value, subject, isPartial: false }] : [];
  };
  const fromLog = async (key: string): Promise<VersionList[]> => {
    const versions = versionsInLog(String((await readCopy(store, key))?.bytes ?? ''));
    const isEmpty = Object.keys(versions).length === 0;
    return isEmpty ? [] : [{ subject: 'packages', versions, isChanged: false, notes: [], isPartial: true }];
  };
  return async ({ keys, setupLog, instanceId }) => {
    if (keys.length === 0 && setupLog !== undefined) return once(instanceId, () => fromLog(setupLog));
    const lists = keys.map((key) => {
      const name = key.split('.versions.')[1] ?? '';
      return once(name, () => fromList(key, name.replace(/\..*/, '')));
    });
    return (await Promise.all(lists)).flat();
  };
}

/**
 * Returns notes on the differences in versions that no node could notice, because the executions had no pins in common.
 */
function unnotedChanges(used: readonly VersionList[]): string[] {
  const distinct = [...new Map(used.map((one) => [one.versions, one])).values()].filter(({ isChanged }) => !isChanged);
  return distinct.flatMap((one) => {
    const first = distinct.find(({ subject }) => subject === one.subject) ?? one;
    const isPartial = first.isPartial || one.isPartial;
    const changes = compareVersions(first.versions, one.versions);
    const certain = changes.filter(({ before, after }) => !isPartial || (before !== null && after !== null));
    return mixedVersionNotes(certain, isPartial ? UNKEPT_TEXT : OTHER_SETUP_TEXT);
  });
}

/** Names the members of an array that did not get its pinned versions. @param lists those of each execution */
function membersWithOtherVersions(
  executions: readonly ListedExecution[],
  lists: readonly (readonly VersionList[])[],
): string[] {
  const idsOf = (some: readonly ListedExecution[]): string[] => [...new Set(some.map(({ task }) => task.id))];
  const changed = idsOf(executions.filter((_, at) => lists[at]?.some(({ isChanged }) => isChanged)));
  if (changed.length === 0 || idsOf(executions).length < 2) return [];
  return [`The new versions ran in ${several(changed, 5)}. Each member's own record lists the versions that it used.`];
}
