import { existsSync, statSync } from 'node:fs';
import { isAbsolute } from 'node:path';
import { AwsFailure } from '@synkti/aws/explain';
import { type Advice, completeCommands, wrap } from '@synkti/client/terminal';
import { sumOf } from '@synkti/core/sum';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, several, showBytes } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { adviceAfterFailure } from '@synkti/jobs/continue';
import {
  type AcceptedSubmission,
  adviseOnFiles,
  adviseOnQueue,
  type CheckOptions,
  checkAndSubmit,
  checkTasks,
  type HashedData,
  type ListedData,
  type PackedFolder,
  type PutEnd,
  readSubmission,
  repeatedFlagNotes,
  type Submission,
  submitTasks,
  type TaskFlags,
} from '@synkti/jobs/submit';
import type { Command } from 'commander';
import { addClusterOptions, type ClusterFlags, collect, splitOperands } from '../flags.ts';
import { writeNotes } from '../notes.ts';
import { type CommandSession, withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { writeError, writeOut } from '../terminal.ts';
import { continuedJson, differencesText } from './continued.ts';
import { addTaskOptions, startWithExamples } from './options.ts';
import { type Progress, RESERVED_TEXT, startCount, startProgress } from './progress.ts';
import { waitForTasks } from './wait.ts';

const EXAMPLES = `  # Send the current directory, and install packages once per node.
  synkti submit --workdir . --setup 'pip install numpy' -- python train.py
  # Run four tasks, one for each combination of the variables LR and SEED.
  synkti submit --workdir . --each LR=0.1,0.01 --each SEED=1,2 -- python fit.py
  # Continue after interruptions, keep the model, and wait for it.
  synkti submit --workdir . --checkpoint ck --output model --wait -- ./train.sh
  # Each line is a task: {"id": "a", "command": ["python", "a.py"], "cpus": 4}
  synkti submit tasks.jsonl --cluster training
  make-tasks | synkti submit - --cluster training`;

const NOTES = `
Flags such as --memory apply only to a command after --. In a file, set them on
each line.
To use a comma inside a value of --each, write \\, and quote the argument.
Synkti checks all tasks first. If one is invalid, or if it cannot submit all of
them, it submits none.
Exit codes: 0 all tasks are in the queue; 1 AWS failed; 2 invalid task or
arguments; 130 canceled (Ctrl-C). With --wait: 0 all tasks are done; otherwise
the exit code of the first failed task, or 1.`;

type SubmitFlags = ClusterFlags & TaskFlags & { readonly wait?: boolean; readonly without?: readonly string[] };

/** `synkti submit`: adds tasks to the queue of a cluster. */
export function register(program: Command): void {
  const command = program
    .command('submit')
    .summary('Submit batch tasks to a cluster.')
    .description("Adds tasks to a cluster's queue. Give one command after --, or a JSON Lines file with many tasks.")
    .usage('[options] <file> | - | -- <command...>')
    .argument('[file]', 'File with one task per line as a JSON object, or - for standard input.')
    .argument('[command...]', 'Program and arguments after --, run without a shell.')
    .option('--wait', 'Follow the tasks until they end, and exit with their status.')
    .option(
      '--without <secret:NAME>',
      'Send this variable of --env although it looks like a credential (repeatable).',
      collect,
    );
  startWithExamples(addClusterOptions(addTaskOptions(command)), EXAMPLES)
    .addHelpText('after', NOTES)
    .action(async (_file: unknown, _rest: unknown, flags: SubmitFlags, ran: Command) => {
      process.exitCode = await submit(ran.args, process.argv, flags);
    });
}

/** @returns the exit code. @throws UserError, AwsFailure */
async function submit(operands: readonly string[], argv: readonly string[], flags: SubmitFlags): Promise<number> {
  const { words, command } = splitOperands(operands, argv);
  const submission = readSubmission(words, command, { ...flags, without: undefined });
  const file = command?.find((word) => !isAbsolute(word) && existsSync(word) && statSync(word).isFile());
  if (file !== undefined && flags.workdir === undefined && flags.image === undefined) {
    writeError(`Tasks start in an empty folder, without your ${file}. To send this folder, add --workdir .\n`);
  }
  const advice = adviseOnFiles(submission);
  if (command !== null) refuseCredentials(advice, flags);
  writeNotes([...repeatedFlagNotes(argv), ...advice]);
  const work = async (session: CommandSession): Promise<number> => {
    const accepted = await send(session, submission, flags, writeNotes);
    if (accepted === null) return 130;
    return conclude(session, accepted, submission, flags);
  };
  return await withSession(flags, work, { submits: true });
}

/** A file of tasks only gets a warning, because programs write such files, and have no way to insist. @throws UserError */
function refuseCredentials(advice: readonly Advice[], flags: SubmitFlags): void {
  const names = advice
    .flatMap(({ remedy, changes }) => (remedy === 'secret-for-env' ? (changes?.secret ?? []) : []))
    .filter((name) => !flags.without?.includes(`secret:${name}`));
  if (names.length === 0) return;
  const lines = [
    `--env has ${several(names)}, which looks like a credential, and everyone who can read the task would see its value. Nothing was uploaded.`,
    'Store it as a secret:',
    ...names.map((name) => completeCommands(`  synkti secrets set ${name}`, flags)),
    `Then use this in place of its --env: ${names.map((name) => `--secret ${name}`).join(' ')}`,
    `To send it anyway, add: ${names.map((name) => `--without secret:${name}`).join(' ')}`,
  ];
  throw new UserError(lines.join('\n'));
}

const countTasks = ({ tasks, arrays }: AcceptedSubmission): number =>
  sumOf(tasks, ({ id }) => arrays.get(id)?.length ?? 1);

/** Once all tasks are written, only checks remain, and nodes may have started the tasks. */
const tooLateText = ({ tasks }: AcceptedSubmission): string =>
  `The submission was already complete, so no task is withdrawn. To cancel:\n  synkti tasks cancel ${tasks.map(({ id }) => id).join(' ')}\n`;

function submitWithProgress(
  session: CommandSession,
  accepted: AcceptedSubmission,
  { clear, ...dataReports }: Omit<ReturnType<typeof dataProgress>, 'onRead'>,
): Promise<PutEnd> {
  const name = accepted.cluster;
  const total = countTasks(accepted);
  const count = startCount('Submitting');
  const bars = new Map(accepted.folders.map((folder) => [folder, startProgress(`Uploading ${folder.folder}`)]));
  const words = {
    first: 'Trying to withdraw the tasks. Press Ctrl-C again to leave them in the queue.',
    second: session.suggest(
      `Canceled. Some of the ${countText(total, 'task')} may be in the queue. To list them:\n  synkti tasks --cluster ${name}`,
    ),
  };
  return stoppable(async (signal) => {
    const result = await submitTasks(accepted, {
      signal,
      onPut: (done) => count.update(done, total),
      onSent: (folder, bytes) => bars.get(folder)?.update(bytes, folder.body.length),
      ...dataReports,
      onWait: () => writeError(RESERVED_TEXT),
      onUploaded(folder, isNew) {
        bars.get(folder)?.clear();
        writeError(uploadedText(folder, isNew));
      },
    }).finally(clear);
    count.clear();
    if (signal.aborted && result.type === 'put') writeError(session.suggest(tooLateText(accepted)));
    return result;
  }, words);
}

export const writeLine = (text: string): void => writeError(`${wrap(text, 80).join('\n')}\n`);

/** Checks and submits the tasks, and prints the notes on them. @returns null after Ctrl-C */
export async function send(
  session: CommandSession,
  submission: Submission,
  flags: SubmitFlags,
  onAdvice?: CheckOptions['onAdvice'],
): Promise<AcceptedSubmission | null> {
  const { onRead, ...progress } = dataProgress(submission);
  const { accepted, end } = await checkAndSubmit(
    () => checkTasks(session, flags, submission, { onRead, onAdvice, onWait: writeLine }).finally(progress.clear),
    (checked) => submitWithProgress(session, checked, progress),
  );
  const { cluster: name, existing } = accepted;
  const total = countTasks(accepted);
  if (end.type === 'not-put') return notPut(session, end, total, name);
  if (existing > 0)
    writeError(
      `${countText(existing, 'task')} of the array already existed, and ${existing === 1 ? 'is' : 'are'} not submitted again.\n`,
    );
  accepted.continued?.forEach(writeLine);
  writeError(differencesText(accepted.comparisons));
  writeNotes(await adviseOnQueue(accepted, submission));
  return accepted;
}

/** @returns the exit code */
async function conclude(
  session: CommandSession,
  accepted: AcceptedSubmission,
  submission: Submission,
  flags: SubmitFlags,
): Promise<number> {
  const { cluster: name, tasks } = accepted;
  const total = countTasks(accepted);
  if (flags.wait === true) {
    if (!session.json) writeError(`${queuedText(name, tasks, total)}\n`);
    const code = await waitForTasks(session, accepted, flags);
    if (code === 0 || code === 130 || session.json) return code;
    writeError(session.suggest(await adviceAfterFailure(accepted, tasks, submission).catch(() => '')));
    return code;
  }
  writeOut(session.json ? submittedJson(accepted) : textOf(name, tasks, total, flags));
  return 0;
}

function uploadedText(packed: PackedFolder, isNew: boolean): string {
  const { folder, files, body } = packed;
  const what = `${folder === '.' ? 'this folder' : folder}: ${countText(files, 'file')}, ${showBytes(body.length)}`;
  return `${isNew ? 'Uploaded' : 'Already uploaded'} ${what}.\n`;
}

export function submittedJson({ cluster, tasks, existing, comparisons }: AcceptedSubmission): string {
  const runs = tasks.map(({ id, run }) => ({ id, run }));
  return `${JSON.stringify({ format: 1, cluster, tasks: runs, existing, ...continuedJson(comparisons) }, null, 2)}\n`;
}

const queuedText = (cluster: string, tasks: readonly TaskSpec[], total: number): string =>
  `${countText(total, 'task')} in the queue of cluster ${cluster}: ${several(tasks.map(({ id }) => id))}.`;

function textOf(cluster: string, tasks: readonly TaskSpec[], total: number, flags: ClusterFlags): string {
  const ids = tasks.map(({ id }) => id);
  const follow = ids.length <= 3 ? ` ${ids.join(' ')}` : '';
  const list = follow !== '' && tasks.some(({ each }) => each !== undefined) ? ` list${follow}` : '';
  const commands = completeCommands(`  synkti tasks${list}\n  synkti tasks follow${follow}`, { ...flags, cluster });
  return `${queuedText(cluster, tasks, total)}\n\n${commands}\n`;
}

/** Reports the tasks that remain after an incomplete submission. It returns only after Ctrl-C. */
function notPut(session: CommandSession, end: Exclude<PutEnd, { type: 'put' }>, all: number, cluster: string): null {
  const { withdrawn, standing, unsure } = end;
  const none = standing.length + unsure.length === 0;
  const stands = [
    withdrawn === 0
      ? ''
      : ` ${countText(withdrawn, 'task')} ${withdrawn === 1 ? 'was' : 'were'} withdrawn from the queue.`,
    standing.length === 0
      ? ''
      : ` A node has already started ${several(standing)}, so ${standing.length === 1 ? 'it remains' : 'they remain'} in the queue.`,
    unsure.length === 0
      ? ''
      : ` ${several(unsure)} may be in the queue. To check, run:\n  synkti tasks --cluster ${cluster}`,
  ].join('');
  const what = none ? 'no tasks were submitted.' : `not all of the ${countText(all, 'task')} were submitted.`;
  switch (end.why) {
    case 'stopped':
      writeError(`synkti: Canceled: ${what}${session.suggest(stands)}\n`);
      return null;
    case 'overtaken':
    case 'duplicate':
      throw new UserError(
        `Another user submitted the same IDs at the same time (${several(end.duplicates)}): ${what}${stands}\nUse other IDs.`,
      );
    case 'failed': {
      const reason = session.explain(end.error);
      const text = `${reason.message}\nResult: ${what}${stands}`;
      if (reason instanceof UserError) throw new UserError(text, { cause: end.error });
      throw new AwsFailure(text, { cause: end.error });
    }
  }
}

/** Shows how `synkti submit` reads and uploads local data. */
function dataProgress(submission: Submission) {
  let shown: { readonly label: string; readonly bar: Progress } | null = null;
  const clear = (): void => {
    shown?.bar.clear();
    shown = null;
  };
  const show = (label: string, bytes: number, total: number): void => {
    if (shown?.label !== label) clear();
    shown ??= { label, bar: startProgress(printable(label)) };
    shown.bar.update(bytes, total);
  };
  return {
    clear,
    onRead: (data: ListedData, bytes: number): void => show(`Reading ${data.folder}`, bytes, data.bytes),
    onDataSent: (data: HashedData, bytes: number, total: number): void =>
      show(`Uploading ${data.folder}`, bytes, total),
    onDataUploaded(data: HashedData, bytes: number): void {
      clear();
      const lines = [uploadedDataText(data, bytes), ...placeText(data, submission)];
      writeError(`${lines.flatMap((line) => wrap(printable(line), 80)).join('\n')}\n`);
    },
  };
}

function uploadedDataText({ folder, files, bytes: all, pieces }: HashedData, sent: number): string {
  const what = `${folder}: ${countText(files.length, 'file')}, ${showBytes(all)}`;
  if (sent === sumOf(pieces, ({ bytes }) => bytes)) return `Uploaded ${what}.`;
  return sent === 0 ? `Already uploaded ${what}.` : `Uploaded ${what}, of which ${showBytes(sent)} had changed.`;
}

/** Says where the first task that has the data finds it. */
function placeText({ provisionalUrl, isFile, name }: HashedData, { tasks }: Submission): string[] {
  const task = tasks.find(({ data }) => data.includes(provisionalUrl));
  if (task === undefined) return [];
  const target = `${task.data.indexOf(provisionalUrl)}${isFile ? `/${name}` : ''}`;
  const link = task.workdir?.dataLinks?.find((one) => one.target === target);
  const who = tasks.length === 1 ? 'The task' : `The task ${task.id}`;
  return [
    `${who} finds it${link === undefined ? ', read-only,' : ` at ./${link.path}, and a read-only copy`} at $SYNKTI_DATA_DIR/${target}`,
  ];
}
