import { openCluster } from '@synkti/client';
import { suggestion } from '@synkti/core/text/nearest';
import { visible } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { readDuration } from '@synkti/core/text/values';
import { findTasks, watchingCluster } from '@synkti/jobs';
import { withContinuedObstacles } from '@synkti/jobs/continue';
import { type Command, Option } from 'commander';
import { addClusterOptions, addPriceOptions, type PriceFlags } from '../flags.ts';
import { writeNotes } from '../notes.ts';
import { withSession } from '../session.ts';
import { stoppable } from '../signals.ts';
import { writeError, writeOut, writeWhole } from '../terminal.ts';
import { cancel } from './cancel.ts';
import { type CleanFlags, clean, readAge } from './clean.ts';
import { EXAMPLES } from './examples.ts';
import { type ExecFlags, exec, readExec } from './exec.ts';
import { carriedNotes, endText, follow, notDoneText } from './follow.ts';
import { followLog } from './follow-log.ts';
import { type GetFlags, get } from './get.ts';
import { checkLiveFlags, getLive } from './get-live.ts';
import {
  BUCKET_OPTION,
  type BucketFlags,
  checkBucketFlags,
  openRecords,
  reportDeletion,
  suggestBucket,
} from './history.ts';
import { idleReporter } from './idle-warnings.ts';
import { jsonLines } from './json-lines.ts';
import { readStates } from './list.ts';
import { addListOptions, finding, type ListFlags, list, look } from './list-command.ts';
import { writeTasksJson } from './list-json.ts';
import { readExecution, writeLog, writeLogs, writeSetupLog } from './logs.ts';
import type { ClusterQueue, Records } from './place.ts';
import { type RetryFlags, readMemory, retry } from './retry.ts';
import { show } from './show-command.ts';
import { warnOfLeftFiles } from './stored-files.ts';
import { reportWaits } from './wait-reasons.ts';

const IGNORE_UNKNOWN = ['--ignore-unknown', 'Report IDs that do not exist, and continue with the others.'] as const;

/** `synkti tasks`: lists and manages the tasks of a cluster. */
export function register(program: Command): void {
  const tasks = program
    .command('tasks')
    .summary('List, follow, cancel, and retry tasks, and get their files.')
    .description(
      'Lists the tasks of a cluster. Subcommands show, follow, cancel, and retry them, and download their files.',
    );
  addClusterOptions(addListOptions(tasks))
    .usage('[options] [command]')
    .argument('[words...]')
    .addHelpText('after', EXAMPLES.tasks)
    .action(act(list, list));
  addClusterOptions(
    addListOptions(tasks.command('list'))
      .description('List all tasks, or the tasks with these IDs.')
      .argument(
        '[id...]',
        'IDs of tasks or arrays (default: all tasks). A sweep is listed with the values of each task.',
      )
      .option(...IGNORE_UNKNOWN),
  ).action(act(list, list));
  addClusterOptions(
    addPriceOptions(
      tasks
        .command('show')
        .description("Show a task's state, resource usage, cost, and last log lines, or why it is waiting.")
        .argument('<id>', 'ID of a task or an array. For an array, it shows totals and the failed tasks.')
        .option(...BUCKET_OPTION),
    ),
  ).action(act(show, show));
  addClusterOptions(
    tasks
      .command('follow')
      .description('Watch tasks until all have ended.')
      .argument('[id...]', 'Task IDs (default: all unfinished tasks).')
      .option('--interval <time>', 'Time between updates.', '5s'),
  ).action(act(followTasks));
  addClusterOptions(
    tasks
      .command('cancel')
      .description('Cancel tasks. Running ones keep their files and their last completed save.')
      .argument('<id...>')
      .option(...IGNORE_UNKNOWN),
  ).action(act((queue, ids, flags) => cancel(queue, ids, finding(flags))));
  addClusterOptions(
    tasks
      .command('retry')
      .description('Run tasks again from their last checkpoints. A retry uses the original files, not your edits.')
      .argument('<id...>', 'IDs of tasks or arrays. In an array, the failed and canceled tasks are retried.')
      .option(
        '--from-start',
        'Ignore checkpoints and start over. Use this also to repeat tasks, arrays, or pipelines that have succeeded.',
      )
      .option('--memory <size>', 'Memory to reserve for the retry, such as 8GiB (default: as before).')
      .addOption(new Option('--on-demand', 'Run the retry only on On-Demand nodes.').conflicts('onDemandAfter'))
      .option(
        '--on-demand-after <number>',
        'Switch to On-Demand nodes once the retry has lost this many nodes, or none to stay on Spot (default: as before).',
      ),
  ).action(act((queue, ids, flags) => retry(queue, ids, flags, finding(flags))));
  addClusterOptions(
    tasks
      .command('logs')
      .description('Print the logs of running or finished tasks.')
      .argument('<id...>', 'IDs of tasks or arrays. With several tasks, each line starts with its ID.')
      .option('-f, --follow', 'Print new output until the task ends.')
      .addOption(
        new Option('--setup', 'Print the log of the setup, which installs the dependencies.').conflicts('follow'),
      )
      .option(
        '--execution <number>',
        'Print the log of an earlier execution, as numbered by tasks show (default: the last).',
      )
      .option(...BUCKET_OPTION),
  ).action(act(logs, logs));
  addInsideCommands(tasks);
  for (const command of tasks.commands) {
    const name = command.name() as keyof typeof EXAMPLES;
    command.exitOverride().helpOption('--help', 'Print this help.').addHelpText('after', EXAMPLES[name]);
  }
}

/** Adds the commands that reach the processes and the files of tasks. */
function addInsideCommands(tasks: Command): void {
  const choice = (flag: string, help: string, ...others: string[]): Option =>
    new Option(flag, help).conflicts(['checkpoint', ...others]);
  addClusterOptions(
    tasks
      .command('exec')
      // `readExec` refuses them with better advice.
      .allowUnknownOption()
      .description('Run a command inside a running task, without a terminal.')
      .usage('[options] <id> -- <command...>')
      .argument(
        '[words...]',
        'ID of a task, followed by -- and the command. A command given as one quoted argument runs in a shell.',
      )
      .option('--timeout <time>', 'Stop the command after this time, which can be up to 1h.', '10m'),
  ).action(act(exec));
  addClusterOptions(
    tasks
      .command('get')
      .description("Download a task's results, checkpoint, or other files.")
      .argument('<id>', 'ID of a task or an array. Each task of an array gets a subdirectory with its index.')
      .argument('[folder]', 'Local directory for the files (default: the ID).')
      .option('--checkpoint', 'Download the last checkpoint of a running or failed task.')
      .addOption(choice('--kept', 'Download the files that no output has, such as those of a failed or canceled task.'))
      .addOption(choice('--failed', 'The same as --kept.'))
      .addOption(choice('--live <path>', 'Download a file or directory of a running task.', 'kept', 'failed'))
      .option('-f, --follow', 'With --live, keep downloading changes until the task ends.')
      .option('--force', 'Replace existing files that differ.')
      .option(...BUCKET_OPTION),
  ).action(act((queue, ids, flags) => (flags.live === undefined ? get : getLive)(queue, ids, flags), get));
  addClusterOptions(
    tasks
      .command('clean')
      .description('Free storage by deleting the checkpoints and leftover files of tasks that have ended.')
      .option('--older-than <time>', 'Clean up only tasks that ended at least this long ago.', '30d')
      .option('--dry-run', 'Show what would be deleted without deleting it.'),
  ).action(act(async (queue, _, flags) => clean(queue, await look(queue.reader), flags)));
}

interface Flags extends BucketFlags, CleanFlags, ExecFlags, GetFlags, ListFlags, PriceFlags, RetryFlags {
  readonly interval?: string;
  readonly execution?: string;
  readonly setup?: boolean;
}

type Work<Where> = (queue: Where, ids: readonly string[], flags: Flags) => Promise<number>;

/** Merges options before the subcommand, as in `synkti tasks --cluster x show y`. @param inBucket serves `--bucket` */
const act =
  (work: Work<ClusterQueue>, inBucket?: Work<Records>) =>
  async (...given: unknown[]): Promise<void> => {
    const command = given.at(-1) as Command;
    const flags = command.optsWithGlobals() as Flags;
    checkFlags(flags, command);
    if (command.name() === 'tasks') refuseWords(command);
    process.exitCode = await withSession(flags, async (session) => {
      if (flags.bucket !== undefined && inBucket !== undefined) {
        return inBucket(await openRecords(session, flags.bucket), command.args, flags);
      }
      const cluster = await openCluster(flags, session, { needsSize: false }).catch((error: unknown) =>
        suggestBucket(session, error),
      );
      return await work(
        { session, cluster: cluster.name, spec: cluster.spec, ...(await cluster.tasks()) },
        command.args,
        flags,
      ).catch((error: unknown) => reportDeletion(session, error));
    });
  };

/** Rejects unknown subcommands, and task IDs without a subcommand. @throws UserError */
function refuseWords(command: Command): void {
  const [word] = command.args;
  if (word === undefined) return;
  const names = command.commands.map((one) => one.name());
  const hint = suggestion(word, names) || ` To show a task:\n  synkti tasks show ${word.slice(0, 70)}`;
  throw new UserError(`Unknown subcommand "${word.slice(0, 70)}" of synkti tasks.${hint}`);
}

/**
 * Runs before any AWS call, so that an invalid flag is reported at once, even without credentials. @throws UserError
 */
function checkFlags(flags: Flags, command: Command): void {
  const { state, interval, memory } = flags;
  if (memory !== undefined) readMemory(memory);
  checkBucketFlags(flags, command.name());
  if ((flags.mine ?? flags.sort) !== undefined && !['tasks', 'list'].includes(command.name())) {
    throw new UserError(`${flags.mine ? '--mine' : '--sort'} works only with "tasks list".`);
  }
  readStates(state);
  if (interval !== undefined) readDuration(interval, '--interval', 1_000, 3_600_000);
  readExecution(flags);
  readAge(flags);
  if (command.name() === 'exec') readExec(command.args, flags);
  if (command.name() === 'get') checkLiveFlags(flags);
}

const write = writeOut;

async function followTasks(queue: ClusterQueue, ids: readonly string[], flags: Flags): Promise<number> {
  const { session, cluster, store } = queue;
  const reader = watchingCluster(session, queue);
  const intervalMs = readDuration(flags.interval ?? '5s', '--interval', 1_000, 3_600_000);
  const { explain } = session;
  const output = session.json ? { write: () => {} } : { write, whyWaiting: reportWaits(session, queue) };
  const reportIdle = idleReporter(store);
  const end = await stoppable((signal) =>
    follow(reader, { ...output, cluster, ids, intervalMs, signal, explain, reportIdle }),
  );
  if (end === null) return 130;
  const { tasks, deleted } = end;
  if (session.json) await writeTasksJson(store, { cluster, tasks, deleted });
  const notDone = notDoneText({ deleted, tasks: await withContinuedObstacles(queue, tasks) });
  writeNotes(carriedNotes(tasks));
  writeError(session.suggest(notDone));
  await warnOfLeftFiles(queue, tasks);
  return notDone === '' ? 0 : 1;
}

async function logs(queue: Records, ids: readonly string[], flags: Flags): Promise<number> {
  const { session, store } = queue;
  const { tasks } = await findTasks(queue, ids, finding(flags));
  const [task] = tasks;
  const terminal = process.stdout.isTTY === true && !session.json;
  if (task === undefined || (tasks.length > 1 && flags.setup !== true)) {
    if (flags.follow === true || readExecution(flags) !== null) {
      const option = flags.follow === true ? '--follow' : '--execution';
      throw new UserError(
        `${option} is for one task, but you selected ${tasks.length}. Specify one, such as ${task?.id}.`,
      );
    }
    await writeLogs(store, tasks, {
      terminal,
      json: session.json,
      write: writeWhole,
      say: writeError,
      suggest: session.suggest,
    });
    return 0;
  }
  const lines = session.json ? jsonLines({ id: task.id, run: task.run }, (text) => writeWhole(visible(text))) : null;
  const output = { terminal, write: lines?.feed ?? writeWhole, say: writeError };
  if (flags.follow !== true) {
    const options = { ...output, suggest: session.suggest, fencingToken: readExecution(flags) };
    await (flags.setup === true ? writeSetupLog(store, tasks, options) : writeLog(store, task, options));
    await lines?.end();
    await warnOfLeftFiles(queue, tasks);
    return 0;
  }
  const end = await stoppable(async (signal) => {
    const whyWaiting = reportWaits(session, queue);
    const reader = watchingCluster(session, queue);
    const last = await followLog(task, { ...output, session, store, reader, signal, whyWaiting });
    await lines?.end();
    return last ?? (signal.aborted ? null : 'deleted');
  });
  if (end === null) return 130;
  // With 130 and no message, a script would take the loss of the task for a Ctrl-C.
  if (end === 'deleted') {
    writeError(notDoneText({ tasks: [], deleted: [task.id] }));
    return 1;
  }
  writeError(session.suggest(endText(end)));
  await warnOfLeftFiles(queue, [end]);
  return end.state === 'done' ? 0 : 1;
}
