/** Says which files the earlier executions of a task have left behind: see core/tasks/queue/files/at-risk.ts. */
import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { wrap } from '@synkti/client/terminal';
import { pathsText } from '@synkti/core/tasks/queue/files/path-list';
import { hasAutomaticCheckpoints, mayLeaveFiles, unsavedOutputOf } from '@synkti/core/tasks/queue/files/task-folders';
import type { Attempt, Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { runName } from './kept-files.ts';

export interface LeftBehind {
  /** The first of the known names. */
  readonly paths: readonly string[];
  /** There are at least this many files. It is zero if no node has recorded a name. */
  readonly files: number;
  readonly causes: readonly ('an interruption' | 'a crash' | 'a failure')[];
  readonly mayBeRescued: boolean;
}

/** At most this many specs are read for a note, because a task that is still open costs a request. */
const MAX_READ_SPECS = 100;

/** True if an execution was interrupted or handed off to another node. */
export const wasInterrupted = ({ end }: Attempt): boolean => end === 'interrupted' || end === 'handed-off';

/** Returns the executions that have ended early, and whose work a later one skips because they have saved. */
export const skippedExecutions = (lease: Lease | null): readonly Attempt[] =>
  (lease?.checkpoint?.bytes ?? 0) === 0 || lease === null
    ? []
    : lease.attempts.filter((attempt) => {
        const isLastFailure = lease.state === 'failed' && attempt === lease.attempts.at(-1);
        const isLeft =
          wasInterrupted(attempt) || attempt.end === 'lost' || (attempt.end === 'failed' && !isLastFailure);
        return isLeft && attempt.checkpoints !== undefined;
      });

/** Returns the executions whose nodes may have rescued files. */
export const rescuedExecutions = ({ lease }: TaskView): readonly Attempt[] =>
  skippedExecutions(lease).filter(wasInterrupted);

/**
 * Returns the files that a task's earlier executions have or may have left outside the checkpoint, or null if there are
 * none.
 * @param spec is null if it is unknown. Only the names that a node has recorded count then.
 */
export function leftBehindBy(lease: Lease | null, spec: TaskSpec | null): LeftBehind | null {
  const losesResults = spec !== null && mayLeaveFiles(spec) && unsavedOutputOf(spec) !== undefined;
  const isAutomatic = spec !== null && hasAutomaticCheckpoints(spec);
  // A node that has crashed has missed at least the last seconds.
  const attempts = skippedExecutions(lease).filter(
    ({ filesAtRisk, end }) =>
      (filesAtRisk?.files ?? 0) > 0 || (losesResults && !isAutomatic && (filesAtRisk === undefined || end === 'lost')),
  );
  if (attempts.length === 0) return null;
  const lists = attempts.flatMap(({ filesAtRisk }) => filesAtRisk ?? []);
  const paths = [...new Set(lists.flatMap((list) => list.paths))];
  const causes = attempts.map((one) =>
    wasInterrupted(one) ? 'an interruption' : one.end === 'lost' ? 'a crash' : 'a failure',
  );
  return {
    paths,
    files: Math.max(paths.length, ...lists.map(({ files }) => files)),
    causes: [...new Set(causes)],
    mayBeRescued: (spec === null || losesResults) && attempts.some((one) => wasInterrupted(one) && one.filesAtRisk),
  };
}

/** Explains that files outside the checkpoint were or may have been left behind, and how to keep all files. */
export function leftBehindText({ files, paths, causes }: LeftBehind, id = 'The task'): string {
  const cause = causes.join(' and ');
  const what =
    files === 0
      ? `If ${id === 'The task' ? 'the task' : id} wrote files outside its checkpoint directory before ${cause}, they were left behind.`
      : `${id} left files behind in ${cause}, because they were outside its checkpoint directory: ${pathsText({ files, paths: [...paths] })}. It resumes without them, so its results may be incomplete or wrong.`;
  return `${what} A task that starts with "--checkpoint ." keeps all files.`;
}

/** Returns the command whose download includes the files that nodes have rescued for this task. */
export const rescueCommand = (task: TaskView): string =>
  `synkti tasks get ${runName(task)}${(task.lease?.output?.files ?? 0) > 0 ? '' : ' --kept'}`;

/**
 * Returns a warning for stderr if the tasks have left files behind, or an empty text. It never rejects.
 * @param advises whether to name the download
 */
export async function leftBehindNote(store: QueueStore, tasks: readonly TaskView[], advises = true): Promise<string> {
  const candidates = tasks.filter(({ lease }) => skippedExecutions(lease).length > 0);
  const read = await inParallel(candidates, async (task, index) => {
    const spec = index < MAX_READ_SPECS ? await specOf(store, task).catch(() => null) : task.spec;
    const left = leftBehindBy(task.lease, spec);
    return left === null ? [] : { task, left };
  });
  const [first, ...others] = read.flat().sort((a, b) => Math.sign(b.left.files) - Math.sign(a.left.files));
  if (first === undefined) return '';
  const more = others.length === 0 ? '' : ` This also concerns ${several(others.map(({ task }) => runName(task)))}.`;
  const text = wrap(`Warning: ${leftBehindText(first.left, runName(first.task))}${more}`, 80).join('\n');
  const rescued = advises ? [first, ...others].find(({ left }) => left.mayBeRescued) : undefined;
  return `${text}\n${rescued === undefined ? '' : `To download what was rescued:\n  ${rescueCommand(rescued.task)}\n`}`;
}
