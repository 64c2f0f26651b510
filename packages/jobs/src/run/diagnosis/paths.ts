/** Explains a failure over a file: it compares the paths in the error with what the user's machine has, and what was sent. */

import { existsSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, posix, relative, resolve } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { ancestorsOf } from '@synkti/core/tasks/continuation/edits';
import { isLocalPath } from '@synkti/core/tasks/queue/data/data-urls';
import { BOUNDS } from '@synkti/core/tasks/queue/fields';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { hasPrivateName } from '@synkti/core/text/credentials';
import { several } from '@synkti/core/text/format';
import { pathIn } from '../../tasks/data/local-data.ts';
import { groupFinder } from '../../tasks/upload/input-advice.ts';
import { shownPath } from '../../tasks/upload/scan.ts';
import { isPython } from '../inputs/code-text.ts';
import { observesPython } from '../inputs/mentions.ts';
import { CAUSES, isSafeToSend, refusalInside, refusalOutside } from '../inputs/missed-files.ts';
import { isWaived } from '../waivers.ts';
import type { FailedRun, FailureRule, PreflightCheck } from './rule.ts';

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

/** Says why a file or folder of this machine was not sent, and how to send it. Returns null if the task has it. */
export function adviseOnPath(failure: FailedRun, source: string): Advice | null {
  const { project } = failure;
  const path = relative(project.root, source);
  if (isAtOrBelow(path, '..'))
    return refusalOutside(project, relative(join(project.root, project.directory), source), source, 'the program uses');
  if (project.has(path) || failure.dataPlaces.some((dataPath) => isAtOrBelow(path, dataPath))) return null;
  const entry = project.scan.entries.findLast((one) => isAtOrBelow(path, one.path));
  if (entry?.reason === 'folder-link') return adviseOnPath(failure, realpathSync(source));
  if (entry === undefined || !(entry.reason in CAUSES)) return null;
  const group = hasPrivateName(path) ? path : groupFinder(project.scan)(shownPath(entry));
  return refusalInside(failure, group, entry, 'the program uses');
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
  for (const dataPath of failure.dataPlaces) {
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

/**
 * Warns about files that contain the project's absolute path. Programs such as MLflow store the absolute path of their
 * folder at their first run.
 */
export const checkStoredPaths: PreflightCheck = ({ project, command }) => {
  const own = Buffer.from(project.root)
    .toString('latin1')
    .replace(/[^\w/]/g, '\\$&');
  const named = new RegExp(`(?<![\\w.-])${own}(?![\\w.-])`);
  const texts = [
    { path: 'the command', text: command.join(' ') },
    ...project.code(project.scan.files, /\.(md|rst|html|log|out|pyc|so|o|ipynb)$/i),
  ];
  const paths = texts.flatMap(({ path, text }) => (named.test(text) ? path : []));
  if (paths.length === 0) return null;
  return {
    text: `the absolute path ${project.root} appears in ${several(paths, 3)}. That folder does not exist on a node in AWS, and files that a local task writes there are not collected as results.`,
    fix: 'Use a relative path. If an earlier run wrote these files, add them to .synktiignore.',
    isRepeated: true,
  };
};

/** Names the files that are not sent because they can hold credentials, unless the task will observe a use of them. */
export const checkUnsentCredentials: PreflightCheck = ({ project: { scan }, wanted, sources, draft, command }) => {
  const paths = scan
    .withReason('credentials', 'git-rule')
    .flatMap((one) => (one.reason === 'credentials' || hasPrivateName(one.path) ? shownPath(one) : []))
    .filter((path) => !isWaived([...draft.inputs.dataPlaces, ...wanted.without], path));
  const isObserved = observesPython(draft) && (sources.some(isPython) || /^python/.test(command[0] ?? ''));
  if (paths.length === 0 || isObserved) return null;
  return {
    text: `these files are not sent, because they can hold credentials: ${several(paths, 20)}.`,
    fix: `To pass a credential, use --secret NAME. To send a file, add a line such as !/${paths[0]} to .synktiignore.`,
    isRepeated: true,
  };
};
