/** `synkti tasks list`: selects and orders the tasks, and reads what their table needs. */

import type { QueueReader, Snapshot } from '@synkti/aws/tasks/reader';
import type { TaskView } from '@synkti/aws/tasks/view';
import { wrap } from '@synkti/client/terminal';
import { countText } from '@synkti/core/text/format';
import { emptyBucketText, type FindOptions, findTasks } from '@synkti/jobs';
import { idleWarnings, type ResultRow, readResultRows, withIdleness } from '@synkti/jobs/reports';
import { currentUser, type Labels, readLabels } from '@synkti/jobs/submit';
import type { Command } from 'commander';
import { writeNotes } from '../notes.ts';
import { terminalWidth } from '../table.ts';
import { writeError, writeOut } from '../terminal.ts';
import { BUCKET_OPTION } from './history.ts';
import {
  inIndexOrder,
  inOrder,
  latestRuns,
  listText,
  readStates,
  tasksInTable,
  tasksWithLines,
  unknownText,
} from './list.ts';
import { writeTasksJson } from './list-json.ts';
import type { Records } from './place.ts';
import { sortTasks } from './sort.ts';
import { warnOfLeftFiles } from './stored-files.ts';

export interface ListFlags {
  readonly state?: string;
  readonly mine?: boolean;
  readonly sort?: string;
  readonly all?: boolean;
  readonly ignoreUnknown?: boolean;
}

export const addListOptions = (command: Command): Command =>
  command
    .option(
      '--state <states>',
      'List only tasks in these states, separated by commas: waiting, running, done, failed, canceled.',
    )
    .option('--mine', 'List only the tasks that you submitted.')
    .option(
      '--sort <field>',
      'Sort by a result, a sweep variable, or a column. For descending order, write --sort=-FIELD.',
    )
    .option('--all', 'List all tasks, not only the first 50.')
    .option(...BUCKET_OPTION);

/** Programs poll the JSON list, so a long queue must not cost a request for each of its tasks. */
const MAX_LABEL_REQUESTS = 100;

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
  const { mine = false, sort, all: listsAll = false } = flags;
  const found = named === null ? inOrder(all) : inIndexOrder(named.tasks);
  const selection = mine || sort !== undefined ? await select(place, found, flags) : null;
  const tasks = selection?.tasks ?? found;
  const states = readStates(flags.state);
  const isShown = ({ state }: TaskView): boolean => states === null || states.has(state);
  const shown = await withIdleness(store, tasks.filter(isShown), nowMs);
  if (session.json) {
    const labels = selection?.labels ?? (await readLabels(place, shown, MAX_LABEL_REQUESTS));
    await writeTasksJson(store, { cluster, nowMs, tasks: shown, labels, unknown: named?.unknown });
  } else if (mine && tasks.length === 0) {
    writeOut(`Found no tasks that ${selection?.user} has submitted.\n`);
  } else if (named === null && all.length === 0 && place.spec === null) {
    writeOut(`${await emptyBucketText(store)}\n`);
  } else if (named === null || tasks.length > 0) {
    const rows = sort === undefined || listsAll ? tasks : unfolded(tasks);
    const [table, unfoldsSweeps] = [[{ tasks: rows, nowMs }, rows.filter(isShown), listsAll] as const, named !== null];
    const results = selection?.results ?? (await readResultRows(store, tasksWithLines(...table, unfoldsSweeps)));
    // Programs read the plain table by the positions of its columns, so only a terminal gets the labels unasked.
    const labels =
      selection?.labels ??
      (process.stdout.isTTY ? await readLabels(place, tasksInTable(...table, unfoldsSweeps)) : undefined);
    const options = {
      unfoldsSweeps,
      results,
      labels,
      firstField: sort?.replace(/^-/, ''),
      width: widthOf(process.stdout),
    };
    writeOut(session.suggest(listText(cluster, ...table, session.colors, options)));
  }
  if (!session.json) writeOut(unknownText(named?.unknown ?? []));
  // Programs read the table, so the warnings go to stderr.
  for (const { text } of session.json ? [] : idleWarnings(shown, nowMs)) {
    writeError(`${wrap(`Warning: ${text}`, widthOf(process.stderr)).join('\n')}\n`);
  }
  await warnOfLeftFiles(place, shown);
  return 0;
}

/** A pipe has no width unless COLUMNS sets one, so that a program that reads the table gets all of its columns. */
export const widthOf = ({ isTTY }: NodeJS.WriteStream): number =>
  isTTY || process.env.COLUMNS !== undefined ? terminalWidth() : Number.POSITIVE_INFINITY;

/** Gives each member of an array its own line, with its latest run. */
function unfolded(tasks: readonly TaskView[]): TaskView[] {
  const latest = new Set(latestRuns(tasks));
  return tasks.filter((task) => task.array === null || latest.has(task)).map((task) => ({ ...task, array: null }));
}

interface Selection {
  readonly tasks: readonly TaskView[];
  /** This is null without `--mine`. */
  readonly user: string | null;
  readonly labels: ReadonlyMap<string, Labels>;
  readonly results?: ReadonlyMap<string, ResultRow>;
}

/** Applies `--mine` and `--sort`, which need the details of all tasks. @throws UserError */
async function select(place: Records, found: readonly TaskView[], { mine, sort }: ListFlags): Promise<Selection> {
  const [labels, user] = [await readLabels(place, found), mine === true ? currentUser() : null];
  const userOf = ({ key }: TaskView): string | undefined => labels.get(key)?.user?.toLowerCase();
  const tasks = found.filter((task) => user === null || userOf(task) === user.toLowerCase());
  const unknown = user === null ? 0 : found.filter((task) => userOf(task) === undefined).length;
  if (unknown > 0) writeNotes([{ text: `--mine leaves out ${countText(unknown, 'task')} without a recorded user.` }]);
  if (sort === undefined) return { tasks, user, labels };
  const results = await readResultRows(place.store, tasks);
  return { tasks: sortTasks(tasks, sort, { results, labels }, onProblem), user, labels, results };
}
