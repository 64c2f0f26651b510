/** Explains to a user who has edited a task and submitted it under its old ID what differs, and how to run the new work. */
import { inParallel } from '@synkti/aws/parallel';
import { byName } from '@synkti/aws/tasks/ids';
import { isFinal, stateText } from '@synkti/aws/tasks/view';
import { listWorkdir } from '@synkti/aws/tasks/workdir-listing';
import { zipListing } from '@synkti/aws/zip';
import { wrap } from '@synkti/client/terminal';
import { changedFiles, isPackageList } from '@synkti/core/tasks/continuation/work';
import { CHOICES } from '@synkti/core/tasks/queue/files/run-layout';
import type { Workdir } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { adviceForLines, findVersionedIds, isUnfinished } from '../continue/advice.ts';
import { startOverAdvice } from '../continue/local-checkpoint.ts';
import { findNewerWork, isPartial, type NewerWork, newestOf, relativeToArray } from '../continue/newer-work.ts';
import { type ContinuedSubmission as Continuing, planContinuations } from '../continue/plan.ts';
import type { ContinuationQueue } from '../continue/plan-types.ts';
import { FILES_DIFFERENCE, type OtherWork, VALUES_DIFFERENCE } from './same-work.ts';

type Submitted = Omit<Continuing, 'fromStart'>;

/**
 * The width of the message. The command line puts its name before the first line, so this leaves room for it within 80
 * columns.
 */
const WIDTH = 72;

/**
 * Returns the error message for a submission whose ID stands for other work: what differs, and the commands that run
 * the new work.
 */
export async function otherWorkText(
  queue: ContinuationQueue,
  other: OtherWork,
  submission: Submitted,
): Promise<string> {
  const { folders, commandWith } = submission;
  const { task, existing, differences, oldWorkdir } = other;
  const [first] = existing;
  const ids = existing.map(({ id }) => id);
  const head =
    first?.id === task.id
      ? `Task "${task.id}" ${stateText(first.state)}, and this submission differs from it.`
      : `The array "${task.id}" already has ${several(ids, 3)}, and this submission differs.`;
  const body = folders.find(({ sha256 }) => sha256 === task.workdir?.sha256)?.body;
  const files = oldWorkdir === undefined || body === undefined ? [] : await changedFileLines(queue, oldWorkdir, body);
  const rest = differences.filter((name) => name !== FILES_DIFFERENCE || files.length === 0);
  const changes = [...files, ...(rest.length === 0 ? [] : [`Different: ${rest.join('; ')}`])];
  const { free: id, newest } = await findVersionedIds(queue, task.id);
  const what = differences.includes(FILES_DIFFERENCE) ? 'files' : 'task';
  const lines = [...wrap(head, WIDTH), ...changes.flatMap((line) => wrap(line, WIDTH, '  '))];
  const newer = relativeToArray(
    task,
    submission.arrays.get(task.id),
    (await findNewerWork(queue, [task.id])).get(task.id),
  );
  const old = newestOf(newer)?.id ?? unlessPartial(newest, newer) ?? task.id;
  const kept = await findKeptWork(queue, other, submission, old);
  if (commandWith === undefined) {
    const more =
      kept === null
        ? ''
        : ` To keep ${kept.text}, add "continue": "${old}"${kept.fromStart ? ' and "fromStart": true' : ''}.`;
    const advice = `A retry would run the old ${what}. Submit the new ${what} with another "id", such as "${id}".${more} Tasks that wait for "${task.id}" need new IDs too, and must refer to "${id}" in "after" and "data".`;
    const others = await adviceForLines(
      queue,
      submission.tasks.filter((one) => one !== task),
    );
    lines.push(...wrap(others === null ? advice : `${advice} ${others}`, WIDTH));
  } else {
    const fresh = commandWith({ id, continue: undefined, fromStart: undefined });
    if (kept === null)
      lines.push(`A retry would run the old ${what}. To run the new ${what}, use another ID:`, `  ${fresh}`);
    else {
      lines.push(
        ...wrap(`A retry would run the old ${what}. To run the new ${what}, and keep ${kept.text}:`, WIDTH),
        `  ${commandWith({ id, continue: old, fromStart: kept.fromStart })}`,
        startOverAdvice(task, folders, 'If your change invalidates that work, start from the beginning', {
          command: fresh,
        }),
      );
    }
    lines.push(...wrap(`Later steps must use ${id} in --after and --data.`, WIDTH));
  }
  lines.push(...(await oldPredecessorLines(queue, task.after ?? [])));
  if (existing.some(({ state }) => !isFinal(state))) {
    lines.push('To stop the old work:', `  synkti tasks cancel ${task.id}`);
    // Only work that has ended can be continued, so the advice above would drop its checkpoints without a word.
    const field = commandWith === undefined ? `"continue": "${task.id}"` : `--continue ${task.id}`;
    if (kept === null && task.checkpoint !== null)
      lines.push(...wrap(`To keep what it has saved, stop it first, and also add ${field}.`, WIDTH));
  }
  return lines.join('\n');
}

/**
 * Returns what `--continue` of the task or array `name` would keep, or null if it would be refused or is not meant. A user
 * who edits work that is done wants new results, unless only the values of a sweep have changed.
 */
async function findKeptWork(
  queue: ContinuationQueue,
  { task, differences }: OtherWork,
  submission: Submitted,
  name: string,
): Promise<{ readonly text: string; readonly fromStart: true | undefined } | null> {
  const views = byName((await queue.reader.read([name])).tasks)(name);
  const isExtension = name === task.id && differences.every((one) => one === VALUES_DIFFERENCE);
  if (!views.some(isUnfinished) && !isExtension) return null;
  const tasks = [{ ...task, continues: { id: name, sources: [] } }];
  for (const fromStart of submission.arrays.has(task.id) ? [undefined, true as const] : [undefined]) {
    const request = { ...submission, tasks, fromStart: new Set(fromStart ? [task.id] : []) };
    const plan = await planContinuations(queue, request).catch((error) => {
      if (error instanceof UserError) return null;
      throw error;
    });
    if (plan === null) continue;
    const saved = plan.tasks.some(({ continues }) => (continues?.sources.length ?? 0) > 0);
    const parts = [plan.carried.length > 0 ? 'the results' : [], saved ? 'the saved work' : []].flat();
    return parts.length === 0 ? null : { text: `${parts.join(' and ')} of ${name}`, fromStart };
  }
  return null;
}

/** Returns the ID, or null if that task has continued only a part of the array. */
const unlessPartial = (id: string | null, newer: readonly NewerWork[] = []): string | null =>
  newer.some((one) => one.id === id && isPartial(one)) ? null : id;

const MAX_LOOKED_UP = 10;

/**
 * Warns that the task would still use the old results of its predecessors. A new ID changes nothing about the steps
 * that the task waits for, although the user's edit may belong to one of them.
 */
async function oldPredecessorLines(queue: ContinuationQueue, names: readonly string[]): Promise<string[]> {
  const find = byName(names.length === 0 ? [] : (await queue.reader.read(names)).tasks);
  // The other steps are new in this submission.
  const after = names.filter((name) => find(name).length > 0);
  if (after.length === 0) return [];
  const found = await inParallel(after.slice(0, MAX_LOOKED_UP), async (name) => {
    const { newest } = await findVersionedIds(queue, name);
    return newest && unlessPartial(newest, (await findNewerWork(queue, [name])).get(name));
  });
  const newer = found.filter((id) => id !== null);
  const fix =
    newer.length === 0
      ? 'If your edit belongs to an earlier step, submit that step with a new ID first, and refer to that ID.'
      : `For the newer results, use ${several(newer, MAX_LOOKED_UP)} instead.`;
  return wrap(`With the new ID alone, the task still uses the old results of ${several(after, 3)}. ${fix}`, WIDTH);
}

/**
 * Lists the files that are changed, new, or removed since the old archive. Returns no line if that archive cannot be
 * read, for example because it has expired.
 */
async function changedFileLines({ transfer }: ContinuationQueue, old: Workdir, body: Buffer): Promise<string[]> {
  const before = await listWorkdir(transfer, old, new AbortController().signal).catch(() => null);
  const edits = before === null ? [] : changedFiles(before, zipListing(body), { modes: true });
  return Object.entries({ Changed: 'changed', New: 'added', Removed: 'removed' }).flatMap(([name, editKind]) => {
    const paths = new Set(edits.flatMap(({ path, kind }) => (kind === editKind ? describeFile(path) : [])));
    return paths.size === 0 ? [] : `${name}: ${several([...paths])}`;
  });
}

function describeFile(path: string): string {
  if (path === CHOICES) return "run's flags (such as --with), or the packages they install";
  return isPackageList(path) ? 'the list of packages, part of which can come from outside the project' : path;
}
