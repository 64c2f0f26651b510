/** Refuses what `--continue` cannot do, and says each time what to do instead. */
import { inParallel } from '@synkti/aws/parallel';
import { isFinal, stateText, type TaskView } from '@synkti/aws/tasks/view';
import { wrap } from '@synkti/client/terminal';
import { checkpointPathOf, hasAutomaticCheckpoints, isProjectTask } from '@synkti/core/tasks/queue/files/task-folders';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import type { Submission } from '../submit/submission.ts';
import { conflictFinder } from './conflicts.ts';
import type { BucketAccess, TaskFiles } from './files.ts';
import { startOverAdvice } from './local-checkpoint.ts';
import type { Origin } from './origins.ts';

/** One task or array of a submission that has `continue`. */
export interface ContinueRequest extends Pick<Submission, 'commandWith' | 'folders'> {
  readonly task: TaskSpec;
  /** The task or array to continue. */
  readonly name: string;
  /** The submitted indexes, if the task is an array. */
  readonly indexes: readonly number[] | undefined;
  readonly fromStart: boolean;
  readonly files: TaskFiles;
  /** Returns the runs of each task that a predecessor stands for, oldest first. */
  readonly runsOf: (name: string) => readonly (readonly TaskView[])[];
}

/**
 * The width of an error message. The command line puts its name before the first line, so this leaves room for it
 * within 80 columns.
 */
const WIDTH = 72;

/** Builds the error for a refused `--continue`, from the wrapped problem and a line for each fix. */
export const refusal = (problem: string, ...fixes: readonly string[]): UserError =>
  new UserError([...wrap(problem, WIDTH), ...fixes].join('\n'));

/** Says how to submit the task without `--continue`, so that it starts from the beginning. */
export function freshStartAdvice({ task, folders, commandWith }: ContinueRequest): string {
  const command = commandWith?.({ continue: undefined, fromStart: undefined });
  return startOverAdvice(
    task,
    folders,
    'To start from the beginning',
    command ? { command } : { edit: 'leave out "continue"' },
  );
}

/** Says how a run goes on from the saved state of a task that is done, as for more epochs. Its arguments usually differ. */
function buildOnAdvice({ task, name, commandWith }: ContinueRequest): string[] {
  if (!isProjectTask(task)) return [];
  const command = commandWith?.({
    continue: undefined,
    fromStart: undefined,
    resultsFrom: [name],
    without: ['state-check'],
  });
  return [`To go on from its results and its saved state:\n  ${command ?? `use results_from="${name}" instead`}`];
}

/**
 * Says how to submit without the old checkpoints. An array can give up its checkpoints, and still keep the members that
 * are done.
 */
function dropCheckpointsAdvice(request: ContinueRequest): string {
  const { task, folders, commandWith, indexes } = request;
  if (indexes === undefined) return freshStartAdvice(request);
  const step = commandWith ? { command: commandWith({ fromStart: true }) } : { edit: 'add "fromStart": true' };
  return startOverAdvice(task, folders, 'To run the tasks that are not done from the beginning', step);
}

/**
 * Says which work a cancellation would keep. Only a marker tells the node that a save is complete, so a user may
 * believe that more is kept than is.
 */
function cancelLossText(open: readonly TaskView[]): string {
  const unsaved = open
    .filter(({ state, lease }) => state === 'running' && lease?.checkpoint === null)
    .map(({ id }) => id);
  const none = unsaved.length === 0 ? '' : ` No checkpoint of ${several(unsaved, 3)} has been uploaded yet.`;
  return `Canceling keeps the last save that the program has marked as complete, which includes any save of synkti.checkpoint.${none}`;
}

/**
 * Checks that the old task has ended, and that it matches the new one: an unfinished single task, or an array with the
 * same variables.
 * @param old the latest runs that the name stands for
 */
export function refuseUnsuitableSource(request: ContinueRequest, old: readonly TaskView[]): void {
  const { task, name, indexes } = request;
  const isOldArray = old.some(({ id }) => id !== name);
  const open = old.filter(({ state }) => !isFinal(state));
  const [first] = open;
  if (first !== undefined) {
    const what = isOldArray
      ? `${several(
          open.map(({ id }) => id),
          3,
        )} of "${name}" ${open.length === 1 ? 'has' : 'have'} not ended`
      : `"${name}" ${stateText(first.state)}`;
    throw refusal(
      `Cannot continue, because ${what}.`,
      `To wait until it ends:\n  synkti tasks follow ${name}`,
      ...wrap(`${cancelLossText(open)} To cancel:`, 80),
      `  synkti tasks cancel ${name}`,
      'Then repeat your command.',
    );
  }
  if (isOldArray && indexes === undefined) {
    const member = old.find(({ state }) => state !== 'done') ?? old[0];
    throw refusal(
      `"${name}" is an array, but the new task is not. Repeat its "each" or "array", or continue one of its tasks, such as ${member?.id}.`,
    );
  }
  if (!isOldArray && indexes !== undefined) {
    throw refusal(`"${name}" is a single task, so an array cannot continue it.`, freshStartAdvice(request));
  }
  if (!isOldArray && old[0]?.state === 'done') {
    const problem = `"${name}" is done, and only a failed or canceled task can continue.`;
    throw refusal(problem, ...buildOnAdvice(request), freshStartAdvice(request));
  }
  const variables = Object.keys(task.each ?? {}).sort();
  const oldVariables = old.map(({ values = {} }) => Object.keys(values).sort());
  if (isOldArray && !oldVariables.some((names) => names.join() === variables.join())) {
    const list = (names: readonly string[] = []): string => (names.length === 0 ? 'no variables' : several(names));
    throw refusal(
      `No task matches one of "${name}", which has ${list(oldVariables[0])} in "each". The new array has ${list(variables)}.`,
      freshStartAdvice(request),
    );
  }
}

/**
 * Checks that the old checkpoints were not saved with `suspend`, still exist, are of the same folder, and do not
 * conflict with the user's edits.
 *
 * @param origins the runs whose checkpoints the new tasks would start from
 */
export async function refuseUnusableCheckpoints(
  bucket: BucketAccess,
  request: ContinueRequest,
  origins: readonly Origin[],
): Promise<void> {
  const { task, commandWith, files } = request;
  const folder = task.suspend === true ? undefined : checkpointPathOf(task);
  for (const { spec } of origins) {
    if (spec.suspend === true) {
      throw refusal(
        `"${spec.id}" was saved with "suspend". Its saved memory contains the old program, so it cannot use new files.`,
        `To continue the old program:\n  synkti tasks retry ${request.name}`,
        dropCheckpointsAdvice(request),
      );
    }
    const old = checkpointPathOf(spec) ?? '';
    if (hasAutomaticCheckpoints(spec) && !hasAutomaticCheckpoints(task)) {
      throw refusal(
        `"${spec.id}" had no checkpoint folder of its own, so its state is in another place than the new task would look.`,
        'To continue, use "synkti run --continue" without --checkpoint.',
        dropCheckpointsAdvice(request),
      );
    }
    if (old === folder) continue;
    const whole = 'the whole working folder';
    const now = folder === undefined ? 'no checkpoint folder' : folder === '.' ? whole : shellWord(folder);
    const same = { checkpoint: old, suspend: undefined, suspendInterval: undefined };
    throw refusal(
      `The checkpoint of "${spec.id}" is ${old === '.' ? whole : `the folder ${shellWord(old)}`}, but the new task has ${now}.`,
      commandWith === undefined
        ? `To continue, set "checkpoint" to ${JSON.stringify(old)}.`
        : `To continue:\n  ${commandWith(same)}`,
      dropCheckpointsAdvice(request),
    );
  }
  if (folder === undefined || origins.length === 0) return;
  const findConflicts = conflictFinder(bucket, task, files);
  await inParallel(origins, async ({ spec, checkpoint }) => {
    const { id, run } = spec;
    const conflicts = checkpoint === null ? [] : await findConflicts(checkpoint, spec);
    if (conflicts === null)
      throw refusal(`The last checkpoint of "${id}" was deleted.`, dropCheckpointsAdvice(request));
    if (conflicts.length === 0) return;
    if (task.workdir === undefined) throw refusal(`"${id}" had a "workdir", but the new task has none. Add it.`);
    throw refusal(
      `Both you and the task "${id}" have changed ${printable(several(conflicts, 10))}.`,
      ...wrap("To continue, undo your change, or put the task's version in its place. To download that version:", 80),
      `  synkti tasks get ${run === 1 ? id : `${id}.${run}`} ${id}-checkpoint --checkpoint`,
      'To use your version, you must start over.',
      dropCheckpointsAdvice(request),
    );
  });
}
