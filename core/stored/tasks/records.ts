/** What the record of an ended task can lack or hide, because of the release that wrote it. */
import type { Attempt, Lease, TaskSpec } from '../../tasks/queue/task.ts';
import type { Versions } from '../../tasks/versions/versions.ts';
import { printable } from '../../text/printable.ts';

/** Returns why a task that is done has no output although it has an output folder, as a part of a sentence, or null. */
export const whyOutputLost = (folder: string | undefined, lease: Lease | null): string | null =>
  folder !== undefined && lease?.state === 'done' && lease.output === undefined
    ? 'its node had a release before 0.3.0, which kept no output folder'
    : null;

interface EndedRun {
  readonly key: string;
  readonly submittedMs: number;
  readonly spec: TaskSpec | null;
}

/**
 * Returns the keys of the runs that two submissions share. A command line before 0.4.0 could not read the record of a task
 * with features, so it accepted that ID for another task. The second task then wrote into the output folder of the first.
 */
export function reusedKeys(ended: readonly EndedRun[], all: readonly EndedRun[]): ReadonlySet<string> {
  const hidden = new Map(ended.flatMap((run) => (run.spec?.requires ? [[run.key, run.submittedMs] as const] : [])));
  const isSecondTask = ({ key, submittedMs, spec }: EndedRun): boolean =>
    submittedMs > (hidden.get(key) ?? Number.POSITIVE_INFINITY) && (spec?.requires ?? spec?.gate) === undefined;
  return new Set(all.filter(isSecondTask).map(({ key }) => key));
}

export const reusedIdText = (id: string): string =>
  `a command line before 0.4.0 has submitted another task with the ID ${id}, so the output can be that of either task. Submit ${id} and the tasks that read it again, with new IDs`;

/** Nodes of 0.5.0 wrote their note on discarded files as the last line of the log. This is the pattern of its start. */
export const NOTE_IN_LOG = String.raw`Discarded \d+`;
const NOTE_LINE = new RegExp(String.raw`^synkti: (${NOTE_IN_LOG}.* To keep .*"--output \."\.)$\n?`, 'm');

export const notesInLog = (lease: Lease | null): string[] =>
  lease?.state === 'done' ? (NOTE_LINE.exec(lease.tail)?.slice(1).map(printable) ?? []) : [];

/** Programs parse what their tasks print, so they get the tail without that note. */
export const withoutNoteInLog = (tail: string): string => tail.replace(NOTE_LINE, '');

/** Nodes before 0.9.0 stored no list of versions, and no times of a start. Only the log of their setup tells. */
export const hasVersionsInLog = ({ start, setupMs }: Attempt): boolean => start === undefined && setupMs === undefined;

/** Returns the versions that uv has listed in the log of a setup. */
export const versionsInLog = (setupLog: string): Versions =>
  Object.fromEntries(
    [...setupLog.matchAll(/^ \+ ([\w.-]+)==(\S+)(?: \(from (git\+\S+)\))?/gm)].map(([, name, version, url]) => [
      name,
      url?.replace(/(?<=:\/\/)(?!git@)[^/]*@/, '') ?? version,
    ]),
  );
