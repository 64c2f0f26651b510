/** All advice on a submission. `run`, `submit`, `tasks retry`, Python, and the TypeScript API get it from here. */
import { basename } from 'node:path';
import type { Room } from '@synkti/aws/tasks/room';
import type { Cluster } from '@synkti/client';
import { type Advice, asNotes, asRisks } from '@synkti/client/terminal';
import { mayNotFit } from '@synkti/core/tasks/node-types';
import { isLog } from '@synkti/core/tasks/open-files';
import { countCombinations } from '@synkti/core/tasks/queue/arrays/each';
import { commandOf } from '@synkti/core/tasks/queue/files/run-layout';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { isProtectedValue } from '@synkti/core/text/credentials';
import { countText, several } from '@synkti/core/text/format';
import { localCheckpointNotes } from '../continue/local-checkpoint.ts';
import { passedOverNotes, successorNotes } from '../continue/newer-notes.ts';
import type { Comparison } from '../continue/plan-types.ts';
import { localDataNotes } from '../data/local-data.ts';
import { readOnlyNotes } from '../data/read-only-data.ts';
import type { TaskQueue } from '../named-tasks.ts';
import { predecessorNotes, taskDataNotes } from '../repeat/outdated.ts';
import { uninstalledNotes } from '../reports/missing-module.ts';
import { crlfNotes } from '../upload/odd-files.ts';
import { onDemandNotes } from './on-demand.ts';
import type { Submission } from './submission.ts';

/** A retry has only its tasks. */
type Advised = Pick<Submission, 'tasks'> & Partial<Submission>;

/** A file can have a note for each of its lines, which would flood the terminal. */
const MAX_NOTES = 6;
const SHELL = /^(ba|da|z)?sh$/;

/** Returns the part of the advice that needs no cluster. */
export function adviseOnFiles({ tasks, arrays, notes = new Set(), folders = [], localData = [] }: Advised): Advice[] {
  const all = [
    ...localCheckpointNotes(tasks, folders),
    ...folders.flatMap(({ crlfScripts }) => crlfNotes(crlfScripts)),
    ...tasks.flatMap((task) => [...sweepNotes(task, arrays?.get(task.id)?.length), ...restartedFileNotes(task)]),
    ...asNotes(notes),
    ...tasks.slice(0, MAX_NOTES).flatMap((task) => uninstalledNotes(task, folders)),
  ];
  const distinct = [...new Map(all.map((one) => [one.text, one])).values()];
  const more = distinct.length - MAX_NOTES;
  return [
    ...distinct.slice(0, MAX_NOTES),
    ...(more > 0 ? [{ text: `... and ${countText(more, 'more note')}`, hasLabel: true }] : []),
    ...credentialAdvice(tasks),
    ...localData.flatMap(localDataNotes),
    ...folders.flatMap(({ omissions }) => omissions),
  ];
}

/** Returns what the user should read before the upload starts. */
export async function adviseOnSubmission(
  { session, spec }: Pick<Cluster, 'session' | 'spec'>,
  { allowed }: Room,
  submission: Advised,
): Promise<Advice[]> {
  const { tasks } = submission;
  return [
    ...adviseOnFiles(submission),
    ...readOnlyNotes({ arrays: new Map(), localData: [], ...submission }, session.local !== undefined),
    ...onDemandNotes(session, spec, tasks),
    ...memoryNotes(tasks.filter((task) => allowed !== undefined && mayNotFit(task, allowed))),
  ];
}

interface Queued extends Pick<TaskQueue, 'store' | 'reader'> {
  readonly tasks: readonly TaskSpec[];
  readonly comparisons?: readonly Comparison[];
}

/** Returns the advice on how new tasks relate to the others. They are in the queue, so a failed read only leaves it out. */
export async function adviseOnQueue(queued: Queued, submission: Submission): Promise<Advice[]> {
  const { tasks, comparisons = [] } = queued;
  return [
    ...comparisons.flatMap(carriedNotes),
    ...(await passedOverNotes(queued, comparisons, submission).catch(() => [])),
    ...(await successorNotes(queued, tasks).catch(() => [])),
    ...(await predecessorNotes(queued, tasks).catch(() => [])),
    ...(await taskDataNotes(queued, tasks).catch(() => [])),
  ];
}

function carriedNotes({ id, outdated }: Comparison): Advice | [] {
  if (outdated === undefined) return [];
  return {
    text: `these carried tasks are outdated, because their programs ran before the last run of ${outdated.cause}: ${several(outdated.ids)}.`,
    fix: 'To run them again once they are copied:',
    remedy: 'repeat-carried-tasks',
    commands: [['synkti', 'tasks', 'retry', '--from-start', id]],
  };
}

/** Refuses a credential among the variables of a task, which the bucket stores as they are. */
function credentialAdvice(tasks: readonly TaskSpec[]): Advice[] {
  const names = tasks.flatMap(({ environment, each = {} }) =>
    Object.keys(environment).filter((name) => !(name in each) && isProtectedValue(name, environment[name] ?? '')),
  );
  return [...new Set(names)].map((name) => ({
    text: `the variable ${name} looks like a credential, and everyone who can read the task would see its value.`,
    fix: 'Remove it from the variables, and pass it as a secret after you have stored it:',
    refusal: { without: `secret:${name}`, isNoInput: true },
    remedy: 'secret-for-env',
    commands: [['synkti', 'secrets', 'set', name]],
    changes: { secret: [name] },
  }));
}

const wordsOf = ({ work }: TaskSpec): readonly string[] => (work.kind === 'process' ? commandOf({ work }) : work.args);

/** @param count the number of members of the task's array, if it is known */
function sweepNotes(task: TaskSpec, count: number | undefined): Advice[] {
  const { each, work } = task;
  if (each === undefined) return [];
  const all = countCombinations(each);
  const notes = (count ?? all) < all ? [`the array selects ${count} of the ${all} combinations.`] : [];
  const words = work.kind === 'process' ? wordsOf(task) : [];
  const name = Object.keys(each).find((one) => words.some((word) => new RegExp(`\\$\\{?${one}\\b`).test(word)));
  if (name === undefined || words.some((word) => SHELL.test(basename(word)))) return asRisks(notes);
  const text = `the command runs without a shell, so $${name} stays as it is.`;
  const fix = "To replace it with its value, use sh -c '...'.";
  return [...asRisks(notes), { text, fix, refusal: { without: 'shell', isNoInput: true } }];
}

/** Matches a redirection or a `tee` that empties its file, with the name of that file. */
const EMPTIES_FILE = /(?:(?<![>=<-])>\|?\s*|\btee\s+)(?!["']?\/dev\/)("[^"]+"|'[^']+'|[^\s>&;|()=-][^\s;&|()<>]*)/;

/** Warns that a resumed task runs its whole command again, so a shell empties the output from before the interruption. */
function restartedFileNotes(task: TaskSpec): Advice[] {
  const words = task.checkpoint === null || task.checkpoint.isAutomatic || task.suspend === true ? [] : wordsOf(task);
  const shell = words.findIndex((word) => SHELL.test(basename(word)));
  const script = shell < 0 ? undefined : words.find((_, at) => at > shell && /^-\w*c$/.test(words[at - 1] ?? ''));
  // A `>` within quotes belongs to another program, such as awk.
  const file = EMPTIES_FILE.exec(script?.replace(/(?<![>\s]|^)\s+("[^"]*>[^"]*"|'[^']*>[^']*')/g, ' x') ?? '')?.[1];
  if (file === undefined) return [];
  const text = `the command empties ${file} at each resume, so its lines from before an interruption are lost.`;
  const fix = 'Append with >> or tee -a, or let the program write that file itself.';
  // Only a program of the user can resume in the middle. Other commands write the whole file again.
  const isResult =
    /\.(py|r|jl|[cm]?js)\b[^;&|>]*(\| *tee +[^-]|(?<!2)>[^>&])/i.test(script ?? '') &&
    !script?.includes('2>&1') &&
    !isLog(file.replace(/["']/g, ''));
  return [isResult ? { text, fix, refusal: { without: file, isNoInput: true } } : { text, fix, isRepeated: true }];
}

const idsText = (tasks: readonly TaskSpec[]): string =>
  several(
    tasks.map(({ id }) => id),
    3,
  );

function memoryNotes(tight: readonly TaskSpec[]): Advice[] {
  if (tight.length === 0) return [];
  const text = `${idsText(tight)} may not fit, because the system needs a part of the largest node's memory.`;
  const fix = 'If a task keeps waiting, request less memory, or use larger instance types (capacity.largestTask).';
  return [{ text, fix }];
}
