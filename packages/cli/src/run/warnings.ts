/**
 * Repeats in the last lines of a run each note that can mean a wrong result, if a long log has hidden it. The
 * task carries them, so `run --attach` repeats them too.
 */
import { readdirSync } from 'node:fs';
import { join, posix } from 'node:path';
import { type Advice, asNotes } from '@synkti/client/terminal';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { outputPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { metadataOf, withMetadata } from '@synkti/core/tasks/queue/metadata';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { Versions } from '@synkti/core/tasks/versions/versions';
import { several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import type { VersionReport } from '@synkti/jobs/reports';
import { publicVersion } from '@synkti/jobs/run';
import { reminderOf } from '../notes.ts';

const MAX_NAMES = 50;

export function withWarnings(task: TaskSpec, advice: readonly Advice[], emptied: readonly string[]): TaskSpec {
  const texts = advice.filter(({ isRepeated }) => isRepeated).map(reminderOf);
  const versions = advice.flatMap((one) => one.versions ?? []).slice(0, MAX_NAMES);
  if (texts.length + emptied.length + versions.length === 0) return task;
  return withMetadata(task, { runWarnings: { texts, emptyFolders: emptied.slice(0, MAX_NAMES), versions } });
}

/** @param downloads the folders with the outputs of the task, or of each member of its sweep */
export function lastNotes(task: TaskSpec, downloads: readonly string[], used: VersionReport): Advice[] {
  const { texts = [], emptyFolders = [], versions = [] } = metadataOf(task).runWarnings ?? {};
  const output = outputPathOf(task) ?? '.';
  const isFilled = (path: string): boolean =>
    (output === '.' || isAtOrBelow(path, output)) &&
    downloads.some((folder) => hasFiles(join(folder, posix.relative(output, path))));
  const empty = emptyFolders.filter((path) => !isFilled(path)).map((path) => `${path}/`);
  const ofFolders = `these folders have files on your machine, but were empty on the node: ${several(empty, 10)}. If the program reads one, pass it with --data.`;
  const all = [...texts, ...(empty.length === 0 ? [] : [ofFolders]), ...used.changes];
  return [...asNotes(all.map(printable)), ...versionNotes(versions, used.versions ?? {})];
}

/** Compares the user's versions of unpinned packages with those that the task got. */
function versionNotes(versions: readonly string[], used: Versions): Advice[] {
  const installed = new Map(Object.entries(used).map(([name, version]) => [name, publicVersion(version)]));
  // A node's own list always has Python. A list from a log leaves out some packages.
  const isComplete = installed.has('python');
  const describe = (name: string): string => {
    if (installed.has(name)) return `${name} ${installed.get(name)}`;
    return isComplete ? `no ${name} from its setup` : `${name} in an unknown version`;
  };
  const other = versions
    .map((pin) => pin.split('=='))
    .filter(([name = '', version]) => installed.get(name) !== version)
    .map(([name = '', version]) => `${describe(name)} (you have ${version})`);
  return other.length === 0
    ? []
    : [{ text: printable(`the task got ${several(other, 8)}.`), fix: 'To get your versions, add --active.', versions }];
}

function hasFiles(folder: string): boolean {
  try {
    return readdirSync(folder, { recursive: true, withFileTypes: true }).some((entry) => entry.isFile());
  } catch {
    return false;
  }
}
