/** Explains a failure over a file: it compares the paths in the error with what the user's machine has, and what was sent. */

import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, posix, relative, resolve } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { ancestorsOf } from '@synkti/core/tasks/continuation/edits';
import { isLocalPath } from '@synkti/core/tasks/queue/data/data-urls';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { checkpointPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { hasPrivateName } from '@synkti/core/text/credentials';
import { selectData } from '../../tasks/data/data-files.ts';
import { pathIn } from '../../tasks/data/local-data.ts';
import { groupFinder } from '../../tasks/upload/input-advice.ts';
import { isSent, shownPath } from '../../tasks/upload/scan.ts';
import { Project } from '../project.ts';
import { outerFolderContaining } from '../surroundings.ts';
import type { FailedRun, FailureRule, RunFacts } from './rule.ts';

const MISSING_FILE =
  /no such file|not ?found|not exist|n't exist|non-existent|missing|cannot (open|find|create)|can't open|could ?n.t (find|open|read)|(unable|failed) to (open|find|load)|no rule to make|permission denied/i;
const READ_ONLY = /permission denied|read-?only/i;
/** The folder above the working folder: on a node, in a container, and in a sandbox. */
const TASK_HOME = /^(.*?\/(running\/[\w-]+|tasks\/[\w-]+\.\d+\.[\w.-]+)|\/synkti|\/srv\/task)(?=\/|$)/;

/** Returns what may be paths in the matching lines, as absolute paths of this machine, those of the last line first. */
function pathsInErrors({ project, tail, wanted: { script = '' } }: FailedRun, errorPattern: RegExp): string[] {
  const { root, directory } = project;
  const current = join(root, script.endsWith('.ipynb') ? posix.dirname(script) : directory);
  const lines = tail
    .split('\n')
    .filter((line) => errorPattern.test(line))
    .reverse();
  const words = lines.flatMap((line) => [
    ...[...line.matchAll(/(?<!\w)['"‘`]([^'"’`]+)['"’`]/g)].map(([, quoted = '']) => quoted),
    ...line
      .split(/[\s:,()[\]'"]+/)
      .filter((word) => /\/\w|\w\.\w/.test(word))
      .map((word) => word.replace(/\.$/, '')),
  ]);
  return words.flatMap((word) => {
    if (!isAbsolute(word)) return resolve(current, word);
    if (!TASK_HOME.test(word)) return [];
    const inHome = word.replace(TASK_HOME, '');
    return /^\/work(\/|$)/.test(inHome)
      ? resolve(root + inHome.slice('/work'.length))
      : resolve(dirname(root) + inHome);
  });
}

/** Returns the paths in the project at which the task gets local data. */
const localDataPaths = ({ project, data }: RunFacts): string[] =>
  data.filter(isLocalPath).flatMap((path) => pathIn(project.root, path) ?? []);

/** True if a path can be sent as data, and has no file that looks like a secret. Advice must never send one. */
function isSafeToSend(source: string): boolean {
  try {
    return selectData(source).sensitive.length === 0;
  } catch {
    return false;
  }
}

/**
 * Returns the run's `data` with these paths added, in place of the entries that lie inside them. It skips a path that
 * may hold a secret, and returns null if none is left to add.
 */
export function dataWithPaths(
  { project: { root }, data }: Pick<RunFacts, 'project' | 'data'>,
  paths: readonly string[],
): string[] | null {
  const sources = [...new Set(paths.map((path) => resolve(root, path)))];
  const added = sources.filter(
    (one) => !sources.some((top) => top !== one && isAtOrBelow(one, top)) && isSafeToSend(one),
  );
  const others = data.filter((one) => !isLocalPath(one) || !added.some((top) => isAtOrBelow(resolve(one), top)));
  return added.length === 0 ? null : [...others, ...added].slice(0, BOUNDS.data);
}

/** Says why a file or folder of this machine was not sent, and how to send it. Returns null if the task has it. */
export function adviseOnPath(failure: FailedRun, source: string): Advice | null {
  const { project, task } = failure;
  const path = relative(project.root, source) || '.';
  const shown = relative(join(project.root, project.directory), source);
  if (isAtOrBelow(path, '..')) {
    const wider = outerFolderContaining(project, source);
    const text = `${shown} lies outside the folder that was sent.`;
    if (wider === undefined) return { text: `${text} Move it there, or link to it and name the link with --data.` };
    const inWider = { ...failure, project: new Project(wider, undefined, join(project.root, project.directory)) };
    const data = adviseOnPath(inWider, source)?.changes?.data;
    return { text, remedy: 'send-missing-above', changes: { project: wider, ...(data && { data }) } };
  }
  if (project.has(path) || localDataPaths(failure).some((dataPath) => isAtOrBelow(path, dataPath))) return null;
  const entry = project.scan.entries.findLast((one) => isAtOrBelow(path, one.path));
  if (entry?.reason === 'folder-link') return adviseOnPath(failure, realpathSync(source));
  if (entry?.reason === 'git-link')
    return { text: `${shown} was not sent, because it links into .git. Replace the link with a copy.` };
  if (path === '.' || (entry?.path === path && (isSent(entry) || entry.reason === 'ignored-empty'))) return null;
  const omitted = entry && ['git-rule', 'personal', 'link'].includes(entry.reason) ? shownPath(entry) : undefined;
  if (omitted === undefined || hasPrivateName(path) || isAtOrBelow(path, checkpointPathOf(task) ?? '.')) {
    return {
      text: `${shown} was not sent. To send it, add the line !/${path} to .synktiignore, and remove any line that excludes it there. Everyone who submits tasks can then read it.`,
    };
  }
  const text = `${shown} was not sent, because ${entry?.reason === 'link' ? 'it lies behind a link' : 'Git ignores it'}.`;
  const first = [groupFinder(project.scan)(omitted), path].find((one) => isSafeToSend(join(project.root, one)));
  const data = first && dataWithPaths(failure, [first]);
  return data
    ? { text, remedy: 'send-missing-input', changes: { data } }
    : { text: `${text} To send it, add the line !/${omitted} to .synktiignore.` };
}

/** Explains an error about a file or a folder that this machine has, but that was not sent. */
export const explainMissingPath: FailureRule = (failure) => {
  const paths = pathsInErrors(failure, MISSING_FILE);
  // A file that the program is to write exists nowhere yet, but its folder does. It cannot create one above its own.
  const folders = paths.map((path) => dirname(path)).filter((path) => path !== '/');
  for (const source of [...paths, ...folders].filter((path) => existsSync(path))) {
    const correction = adviseOnPath(failure, source);
    if (correction !== null) return correction;
  }
  return null;
};

/** Explains a failure to write a file that was sent as data, and proposes data that leaves this file out. */
export const explainReadOnlyData: FailureRule = (failure) => {
  const {
    project: { root },
    data,
    findings: { changedFile: changed },
  } = failure;
  for (const dataPath of localDataPaths(failure)) {
    const top = join(root, dataPath);
    const named =
      changed === undefined ? pathsInErrors(failure, READ_ONLY) : [join(top, changed), join(dirname(top), changed)];
    const source = named.find((path) => isAtOrBelow(path, top) && existsSync(path) && statSync(path).isFile());
    if (source === undefined) continue;
    // The folder of the file probably has other results too, so all of it stays behind.
    const inner = relative(top, source);
    const written = ancestorsOf(inner).at(-1) ?? inner;
    const inputs =
      source === top ? [] : [...ancestorsOf(written), written].flatMap((path) => safeSiblings(join(top, path)));
    const rest = [...data.filter((one) => !isLocalPath(one) || pathIn(root, one) !== dataPath), ...inputs];
    const text = `${relative(root, source)} is read-only, because tasks share it. The program can write it anew if it is not sent as data.`;
    // The rules of the data's own folder would not apply to its parts.
    if (rest.length <= BOUNDS.data && !existsSync(join(top, '.synktiignore')))
      return { text, remedy: 'send-only-inputs', changes: { data: rest } };
    return { text: `${text} Add the line /${inner} to ${dataPath}/.synktiignore.` };
  }
  return null;
};

/** Returns the other entries of a path's folder that are not hidden, and are safe to send. */
const safeSiblings = (path: string): string[] =>
  readdirSync(dirname(path))
    .flatMap((name) => (name === basename(path) || name.startsWith('.') ? [] : join(dirname(path), name)))
    .filter(isSafeToSend);
