/** `synkti tasks list`: selects and orders the tasks, and reads what their table needs. */
import type { QueueReader, Snapshot } from '../../../aws/tasks/reader.js';
import { type FindOptions, findTasks } from '../../client/tasks/named-tasks.js';
import { readResultRows } from '../../client/tasks/results.js';
import { terminalWidth } from '../table.js';
import { writeError, writeOut } from '../terminal.js';
import { inIndexOrder, inOrder, listText, readStates, tasksWithLines, unknownText } from './list.js';
import { writeTasksJson } from './list-json.js';
import type { Records } from './place.js';
import { warnOfLeftFiles } from './stored-files.js';

export interface ListFlags {
  readonly state?: string;
  readonly all?: boolean;
  readonly ignoreUnknown?: boolean;
}

const onProblem = (problem: string): void => writeError(`synkti: ${problem}\n`);
export const finding = ({ ignoreUnknown }: ListFlags): FindOptions => ({ ignoreUnknown, onProblem });

export async function look(reader: QueueReader): Promise<Snapshot> {
  const snapshot = await reader.read();
  snapshot.problems.forEach(onProblem);
  return snapshot;
}

export async function list(place: Records, ids: readonly string[], flags: ListFlags): Promise<number> {
  const { session, cluster, store, reader } = place;
  const named = ids.length === 0 ? null : await findTasks(place, ids, finding(flags));
  const { nowMs, tasks: all } = named?.snapshot ?? (await look(reader));
  const tasks = named === null ? inOrder(all) : inIndexOrder(named.tasks);
  const states = readStates(flags.state);
  const shown = tasks.filter(({ state }) => states === null || states.has(state));
  if (session.json) await writeTasksJson(store, { cluster, nowMs, tasks: shown, unknown: named?.unknown });
  else if (named === null && all.length === 0 && place.spec === null) {
    writeOut(`The bucket ${store.bucket} has no tasks. By default, their records expire after 90 days.\n`);
  } else if (named === null || tasks.length > 0) {
    const [listed, listsAll, unfoldsSweeps] = [{ tasks, nowMs }, flags.all === true, named !== null];
    const results = await readResultRows(store, tasksWithLines(listed, shown, listsAll, unfoldsSweeps));
    // A pipe has no width unless COLUMNS sets one, so that a program that reads the table gets all of its columns.
    const hasWidth = process.stdout.isTTY === true || process.env.COLUMNS !== undefined;
    const options = { unfoldsSweeps, results, ...(hasWidth && { width: terminalWidth() }) };
    writeOut(session.suggest(listText(cluster, listed, shown, listsAll, session.colors, options)));
  }
  if (!session.json) writeOut(unknownText(named?.unknown ?? []));
  await warnOfLeftFiles(place, shown);
  return 0;
}
