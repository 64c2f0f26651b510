import { type Advice, asNotes } from '@synkti/client/terminal';
import { metadataOf, withMetadata } from '@synkti/core/tasks/queue/metadata';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { Versions } from '@synkti/core/tasks/versions/versions';
import { several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import type { VersionReport } from '@synkti/jobs/reports';
import { publicVersion } from '@synkti/jobs/run';
import { reminderOf } from '../notes.ts';

const MAX_NAMES = 50;

export function withWarnings(task: TaskSpec, advice: readonly Advice[]): TaskSpec {
  const texts = advice.filter(({ isRepeated }) => isRepeated).map(reminderOf);
  const versions = advice.flatMap((one) => one.versions ?? []).slice(0, MAX_NAMES);
  if (texts.length + versions.length === 0) return task;
  return withMetadata(task, { runWarnings: { texts, versions } });
}

export function lastNotes(task: TaskSpec, used: VersionReport): Advice[] {
  const { texts = [], versions = [] } = metadataOf(task).runWarnings ?? {};
  const all = [...texts, ...used.changes];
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
