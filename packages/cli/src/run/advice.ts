/** The commands that `synkti run` prints after a refusal or a failure. */
import type { TaskView } from '@synkti/aws/tasks/view';
import { type Advice, type Changes, completeCommandLines, joinChanges, withNpx, wrap } from '@synkti/client/terminal';
import { commandOf } from '@synkti/core/tasks/queue/files/run-layout';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { adviceAfterFailure, findVersionedIds } from '@synkti/jobs/continue';
import { lacksPackages } from '@synkti/jobs/reports';
import {
  adviceText,
  asFlags,
  diagnose,
  droppedArguments,
  findRefusals,
  goingWithout,
  type InheritedSettings,
  likelyChanges,
  type RunPlan,
  refusalsText,
  textsAt,
  withoutNotebookRunner,
} from '@synkti/jobs/run';
import { type AcceptedSubmission, changesText, flagWords, type TaskFlags } from '@synkti/jobs/submit';
import { traceRemedy, wrapText, writeNotes } from '../notes.ts';
import type { CommandSession } from '../session.ts';
import { isInSight, markShown, writeError } from '../terminal.ts';
import { hasJustFailed, recordFailure } from './failed-commands.ts';
import { inputWords } from './input.ts';

/** What the user has typed, and what `--continue` has added. */
export interface Typed extends Pick<InheritedSettings, 'command' | 'kept'> {
  readonly flags: TaskFlags;
  /** The path of the file that is the standard input. It is empty if it is unknown. */
  readonly input?: string | undefined;
}

const variablesOf = ({ env = [] }: TaskFlags): string[] => [env].flat().map(String);
const nameOf = (variable: string): string => variable.replace(/=.*/s, '');

export function commandWith({ flags, command, kept, input }: Typed, changes: TaskFlags): string {
  const added = variablesOf(changes);
  const replaced = [...added, ...textsAt(changes, 'secret')].map(nameOf);
  const earlier = variablesOf(flags).filter((one) => !replaced.includes(nameOf(one)));
  const secret = [...new Set([...textsAt(flags, 'secret'), ...textsAt(changes, 'secret')])];
  const changed: TaskFlags = { ...flags, ...changes, env: [...earlier, ...added], secret };
  // A value of --env can be a secret, which must not reach a build log.
  const hasValues = earlier.some((one) => one.includes('=') && nameOf(one) !== 'PYTHONPATH');
  // A whole command includes the inherited program, but not the inherited flags.
  if (changed.continue === undefined && kept.some((one) => hasValues || one.startsWith('--'))) {
    return `${changesText(flags, changes)}, and add everything that is listed under "As before"`;
  }
  if (hasValues) return changesText(flags, changes);
  const words = ['synkti', 'run', ...flagWords(changed), ...withoutNotebookRunner(command)];
  return words.map(shellWord).join(' ') + inputWords(input);
}

export const correctedCommand = (typed: Typed, changes: Changes, more: TaskFlags = {}): string =>
  withNpx(
    `  ${commandWith({ ...typed, command: changes.command ?? typed.command }, { ...asFlags(changes), ...more })}`,
  );

/** Returns advice with commands that act on the user's cluster. */
export const terminalText = ({ flags }: Typed, advice: Advice): string =>
  completeCommandLines(adviceText(advice, true), flags);

/** Prints each piece of advice as a note, and then one command with all their changes. */
export function writeAdvice(typed: Typed, advice: readonly Advice[]): void {
  writeNotes(advice);
  writeFollowing(typed, advice);
}

/** Prints the command that follows all this advice, unless no option helps, or the command is still in sight. */
export function writeFollowing(typed: Typed, advice: readonly Advice[]): void {
  const changes = joinChanges(advice);
  if (changes === undefined) return;
  // This run takes the given ID.
  const command = correctedCommand(typed, changes, typed.flags.dryRun === true ? {} : { id: undefined });
  if (isInSight(command)) return;
  writeError(`To follow this advice, run:\n${command}\n`);
  markShown(command);
}

/** Stops the run if any of its advice is a refusal. @throws UserError */
export async function refuse(typed: Typed, plan: RunPlan, advice: readonly Advice[], isHere: boolean): Promise<void> {
  const all = await findRefusals(advice, plan, isHere);
  const refusals = all.filter(({ refusal }) => refusal);
  if (refusals.length === 0) return;
  refusals.forEach(traceRemedy);
  // A flag replaces a list of the project's settings, so only the values that the user has typed can be left out.
  const added = (changes: Changes): string => {
    const isNew = (key: string, value: unknown): boolean => !textsAt(typed.flags, key).includes(String(value));
    const flags = Object.entries(asFlags(changes)).map(([key, all]) => [
      key,
      [all].flat().filter((one) => isNew(key, one)),
    ]);
    return flagWords(Object.fromEntries(flags)).map(shellWord).join(' ');
  };
  // Following the notes too saves a failed run.
  const notes = all.filter(({ refusal, changes }) => !refusal && changes);
  const likely = likelyChanges(refusals, plan);
  const sending = likely && joinChanges([{ changes: likely }, ...notes]);
  writeNotes(notes);
  const same = sending?.env?.some((one) => !one.includes('=')) ? ', run this with the same variables' : '';
  const isInput = refusals.every(({ refusal }) => !refusal?.isNoInput);
  const inputs = likely?.without === undefined ? 'all of it' : 'all but the old results';
  const lines = [
    refusalsText(refusals, plan, added),
    '',
    'Put the flags that you choose before the program, or their values into synkti.toml.',
    ...(sending === undefined || refusals.every(({ refusal }) => refusal?.isLikelyOutput)
      ? []
      : [`To ${isInput ? `send ${inputs}` : 'fix all of it'}${same}:`, correctedCommand(typed, sending)]),
    isInput ? 'To go without all of it:' : 'To run as it is:',
    correctedCommand(typed, goingWithout(refusals, plan)),
  ];
  throw new UserError(lines.join('\n'));
}

interface Ended {
  readonly plan: RunPlan;
  readonly accepted: AcceptedSubmission;
  readonly tasks: readonly TaskView[];
}

/** Returns the likely cause with one command, which keeps the finished work if there is any. */
export async function failureText(
  session: CommandSession,
  typed: Typed,
  { plan, accepted, tasks }: Ended,
): Promise<string> {
  const lease = tasks.find((task) => task.state === 'failed' && !lacksPackages(task))?.lease;
  // The user's files can have changed or gone meanwhile, which must not hide the advice to continue.
  const found = lease ? await diagnose(plan, lease).catch(() => null) : null;
  if (found !== null) traceRemedy(found);
  // An edit of a file makes it other work.
  const files = plan.project.scan.files.map(({ path, bytes }) => [path, bytes]);
  const workOf = (changes: Changes) => [plan.project.root, files, correctedCommand(typed, changes, { id: undefined })];
  // Without the values of --env, which no corrected command shows, the text would not tell two commands apart.
  if (lease && correctedCommand(typed, {}).includes('synkti run')) recordFailure(workOf({}));
  const isCircle = found?.changes !== undefined && hasJustFailed(workOf(found.changes));
  const changes = isCircle ? undefined : found?.changes;
  const circle = isCircle
    ? '\nThe options that would address this have failed before, so look at the error of that run too.'
    : '';
  const cause = found === null ? '' : `\n${wrapText(terminalText(typed, found) + circle)}`;
  // A continued task takes the program and all other flags from this one.
  const { cluster, profile, region, endpoint, local } = typed.flags;
  const short = { flags: { cluster, profile, region, endpoint, local }, command: [], kept: [], input: typed.input };
  const continuing = (more: TaskFlags): string => correctedCommand(short, changes ?? {}, more).trim();
  // The saved files have their paths in the old project, and neither an empty list nor a missing flag would replace the old value.
  const startsOver = changes?.project !== undefined || changes?.data?.length === 0 || changes?.active === false;
  const keeping =
    startsOver || session.json
      ? ''
      : await adviceAfterFailure(accepted, accepted.tasks, { ...accepted, commandWith: continuing });
  if (changes === undefined || keeping !== '') return cause + keeping;
  const id = accepted.givenIds ? (await findVersionedIds(accepted, plan.task.id)).free : undefined;
  return `${cause}Run this instead:\n${correctedCommand(typed, changes, { id })}\n`;
}

export const refusalText = (typed: Typed, cause: string, changes: Changes): string =>
  [...wrap(cause, 72), 'Run this instead:', correctedCommand(typed, changes)].join('\n');

/** A new command replaces the whole old one, so the saved work would go on with the program's defaults. */
export function droppedAdvice({ oldCommand = [], fields }: InheritedSettings, { task }: RunPlan): Advice[] {
  const dropped = droppedArguments(oldCommand, commandOf(task));
  if (dropped.length === 0) return [];
  const text = `this command drops arguments that ${fields.continue} had:\n  ${dropped.map(shellWord).join(' ')}`;
  const fix = 'If the program needs them, add them again, and cancel any task that started without them.';
  return [{ text, fix, isRepeated: true }];
}
