import { type Command, Option } from 'commander';
import { inParallel } from '../../../aws/parallel.js';
import { cancelTasks, specOf } from '../../../aws/tasks/end.js';
import { freshRuns, pick } from '../../../aws/tasks/ids.js';
import type { QueueReader, Snapshot } from '../../../aws/tasks/reader.js';
import { misfit, roomOf } from '../../../aws/tasks/room.js';
import type { QueueStore } from '../../../aws/tasks/store.js';
import { isFinal, type TaskView } from '../../../aws/tasks/view.js';
import { Field, parsed } from '../../../core/spec/field.js';
import type { Spec } from '../../../core/spec/spec.js';
import { readMiB } from '../../../core/tasks/queue/units.js';
import { totalUsage } from '../../../core/tasks/usage.js';
import { countText, several, showBytes } from '../../../core/text/format.js';
import { suggestion } from '../../../core/text/nearest.js';
import { visible } from '../../../core/text/printable.js';
import { UserError } from '../../../core/text/user-error.js';
import { readDuration, readWhole } from '../../../core/text/values.js';
import { openCluster } from '../../client/open.js';
import { remainsOf } from '../../client/tasks/clean.js';
import { findUnsupported } from '../../client/tasks/cluster-features.js';
import { costOf } from '../../client/tasks/cost.js';
import { readNoticeWarning } from '../../client/tasks/notice-fit.js';
import { putTasks } from '../../client/tasks/put.js';
import { nextRun } from '../../client/tasks/retry.js';
import { readWaitReason } from '../../client/tasks/waiting.js';
import { renewFolders } from '../../client/tasks/workdir.js';
import { addClusterOptions, addPriceOptions, type ClusterFlags, onDemandPricesIn, type PriceFlags } from '../flags.js';
import { type CommandSession, withSession } from '../session.js';
import { stoppable } from '../signals.js';
import { terminalWidth } from '../table.js';
import { writeError, writeOut, writeOver, writeWhole } from '../terminal.js';
import { EXAMPLES } from './examples.js';
import { change, follow, notDoneText } from './follow.js';
import { followLog } from './follow-log.js';
import { type GetFlags, get } from './get.js';
import { jsonLines } from './json-lines.js';
import { inOrder, listJson, listText, readStates } from './list.js';
import { writeLog } from './logs.js';
import { showJson, showText } from './show.js';
import { arrayJson, arrayText } from './show-array.js';

interface Place {
  readonly session: CommandSession;
  readonly cluster: string;
  readonly spec: Spec;
  readonly store: QueueStore;
  readonly reader: QueueReader;
}

/** `synkti tasks`: lists and manages the tasks of a cluster. */
export function register(program: Command): void {
  const tasks = program
    .command('tasks')
    .summary('List, follow, cancel, and retry tasks, and get their files.')
    .description(
      'Lists the tasks of a cluster. Subcommands show, follow, cancel, and retry them, and download their files.',
    )
    .option('--state <states>', 'Only these states: waiting, running, done, failed, canceled (separated by commas).')
    .option('--all', 'List all tasks, not only the first 50.');
  addClusterOptions(tasks)
    .usage('[options] [command]')
    .argument('[words...]')
    .addHelpText('after', EXAMPLES.tasks)
    .action(act(list));
  addClusterOptions(
    tasks
      .command('list')
      .description('List tasks, like synkti tasks without a subcommand.')
      .option('--state <states>', 'Only these states.')
      .option('--all', 'List all tasks.'),
  ).action(act(list));
  addClusterOptions(
    addPriceOptions(
      tasks
        .command('show')
        .description('Show why a task waits, what it used and cost, and its last log lines.')
        .argument('<id>', 'ID of a task, or of an array for its sums.'),
    ),
  ).action(act(show));
  addClusterOptions(
    tasks
      .command('follow')
      .description('Watch tasks until all have ended.')
      .argument('[id...]', 'Task IDs (default: all unfinished tasks).')
      .option('--interval <time>', 'Time between updates.', '5s'),
  ).action(act(followTasks));
  addClusterOptions(
    tasks.command('cancel').description('Cancel tasks, including running ones.').argument('<id...>'),
  ).action(act(cancel));
  addClusterOptions(
    tasks
      .command('retry')
      .description('Run ended tasks again from their last checkpoints.')
      .argument('<id...>')
      .option('--from-start', 'Start from the beginning, without a checkpoint.')
      .option('--memory <size>', 'Memory on the node for the new run, for example 8GiB (default: as before).'),
  ).action(act(retry));
  addClusterOptions(
    tasks
      .command('logs')
      .description('Show the output of a task.')
      .argument('<id>')
      .option('-f, --follow', 'Print new output until the task ends.')
      .option('--execution <number>', 'Number of an execution, from tasks show (default: the last).')
      // This is the name of --execution in earlier releases.
      .addOption(new Option('--fence <number>').hideHelp().conflicts('execution')),
  ).action(act(logs));
  addClusterOptions(
    tasks
      .command('get')
      .description('Download the output folder of a task that is done.')
      .argument('<id>', 'ID of a task or an array. Each task of an array gets a subfolder with its index.')
      .argument('[folder]', 'Local folder for the files (default: the ID).')
      .option('--checkpoint', 'Download the last checkpoint of a task that runs or has failed.')
      .option('--force', 'Replace existing files that differ.'),
  ).action(act(get));
  addClusterOptions(
    tasks
      .command('clean')
      .description('Delete the checkpoints that ended tasks have left.')
      .option('--older-than <time>', 'Minimum time since the task ended.', '30d')
      .option('--dry-run', 'List the checkpoints and delete nothing.'),
  ).action(act(clean));
  for (const command of tasks.commands) {
    const name = command.name() as keyof typeof EXAMPLES;
    command.exitOverride().helpOption('--help', 'Print this help.').addHelpText('after', EXAMPLES[name]);
  }
}

interface Flags extends ClusterFlags, GetFlags, PriceFlags {
  readonly state?: string;
  readonly all?: boolean;
  readonly interval?: string;
  readonly fromStart?: boolean;
  readonly memory?: string;
  readonly execution?: string;
  readonly fence?: string;
  readonly follow?: boolean;
  readonly olderThan?: string;
  readonly dryRun?: boolean;
}

/** Merges options before the subcommand, as in `synkti tasks --cluster x show y`. */
const act =
  (work: (place: Place, ids: readonly string[], flags: Flags) => Promise<number>) =>
  async (...given: unknown[]): Promise<void> => {
    const command = given.at(-1) as Command;
    const flags = command.optsWithGlobals() as Flags;
    checkFlags(flags);
    if (command.name() === 'tasks') refuseWords(command);
    process.exitCode = await withSession(flags, async (session) => {
      const cluster = await openCluster(flags, session, { needsSize: false });
      return await work(
        { session, cluster: cluster.name, spec: cluster.spec, ...(await cluster.tasks()) },
        command.args,
        flags,
      );
    });
  };

/** Rejects unknown subcommands, and task IDs without a subcommand. @throws UserError */
function refuseWords(command: Command): void {
  const [word] = command.args;
  if (word === undefined) return;
  const names = command.commands.map((one) => one.name());
  const hint = suggestion(word, names) || ` To show a task: synkti tasks show ${word.slice(0, 70)}`;
  throw new UserError(`Unknown subcommand "${word.slice(0, 70)}" of synkti tasks.${hint}`);
}

/** Returns the fencing token of the execution that the user has selected. Null: the last one. @throws UserError */
function readExecution({ execution, fence, follow: follows }: Flags): number | null {
  const [given, option] = fence === undefined ? [execution, '--execution'] : [fence, '--fence'];
  if (given === undefined) return null;
  const fencingToken = readWhole(given, option, 1, 1_000_000_000);
  if (follows === true) throw new UserError(`Use either ${option} or --follow, not both.`);
  return fencingToken;
}

/** Runs before any AWS call. @throws UserError */
function checkFlags(flags: Flags): void {
  const { state, interval, olderThan, memory } = flags;
  if (memory !== undefined) readMemory(memory);
  readStates(state);
  if (interval !== undefined) readDuration(interval, '--interval', 1_000, 3_600_000);
  readExecution(flags);
  if (olderThan !== undefined) readDuration(olderThan, '--older-than', 0, 10 * YEAR_MS);
}

/** Accepts the same sizes as `synkti submit`. @throws UserError */
function readMemory(text: string): number {
  const size = parsed(() => readMiB(new Field('--memory', /^\d{1,15}$/.test(text) ? Number(text) : text)));
  if (size.ok && size.value > 0) return size.value;
  throw new UserError(size.ok ? '--memory must be a size above 0.' : size.error);
}

const YEAR_MS = 365 * 86_400_000;

const write = writeOut;
const writeJson = (value: object): void => write(`${JSON.stringify({ format: 1, ...value }, null, 2)}\n`);

async function look(reader: QueueReader): Promise<Snapshot> {
  const snapshot = await reader.read();
  for (const problem of snapshot.problems) writeError(`synkti: ${problem}\n`);
  return snapshot;
}

async function list({ session, cluster, store, reader }: Place, _: readonly string[], flags: Flags): Promise<number> {
  const snapshot = await look(reader);
  const states = readStates(flags.state);
  const shown = inOrder(snapshot.tasks).filter(({ state }) => states === null || states.has(state));
  if (session.json)
    writeJson({ cluster, nowMs: snapshot.nowMs, tasks: shown.map((task) => listJson(task, store.bucket)) });
  else write(session.suggest(listText(cluster, snapshot, shown, flags.all === true, session.colors)));
  return 0;
}

/** @throws UserError for an array */
function single([task, ...others]: readonly TaskView[]): TaskView {
  if (task !== undefined && others.length === 0) return task;
  throw new UserError(`"${task?.array}" is an array. Name one of its tasks, such as ${task?.id}.`);
}

async function show(place: Place, ids: readonly string[], flags: Flags): Promise<number> {
  const { session, cluster, store, reader } = place;
  const prices = await onDemandPricesIn(flags);
  const snapshot = await look(reader);
  const { nowMs } = snapshot;
  const picked = pick(ids, snapshot.tasks, cluster);
  const task = picked.find(({ state }) => state === 'waiting') ?? single(picked.slice(0, 1));
  const id = picked.length > 1 ? task.array : null;
  const runs = id === null ? [task] : snapshot.tasks.filter(({ array }) => array === id);
  const attempts = runs.flatMap(({ lease }) => lease?.attempts ?? []);
  const spec = await specOf(store, task);
  const [cost, waiting] = await Promise.all([
    costOf(session, attempts, nowMs, prices),
    readWaitReason(place, task, spec, snapshot),
  ]);
  const options = { width: terminalWidth(), suggest: session.suggest, waiting };
  if (id !== null) {
    const array = { id, tasks: picked, attempts, spec, cost, waiting, nowMs };
    if (session.json) writeJson(arrayJson(array));
    else write(arrayText(array, session.colors, options));
    return 0;
  }
  const noticeWarning = await readNoticeWarning(place, task, spec);
  const usage = totalUsage(attempts, nowMs);
  if (session.json) writeJson({ ...showJson(task, spec, cost, store.bucket), usage, waiting, noticeWarning });
  else write(showText(task, spec, cost, nowMs, session.colors, store.bucket, noticeWarning, options));
  return 0;
}

async function followTasks(place: Place, ids: readonly string[], flags: Flags): Promise<number> {
  const { session, cluster, store, reader } = place;
  const intervalMs = readDuration(flags.interval ?? '5s', '--interval', 1_000, 3_600_000);
  const { explain } = session;
  const end = await stoppable((signal) =>
    follow(reader, { cluster, ids, intervalMs, signal, write: session.json ? () => {} : write, explain }),
  );
  if (end === null) return 130;
  const { tasks, deleted } = end;
  if (session.json) writeJson({ cluster, tasks: tasks.map((task) => listJson(task, store.bucket)), deleted });
  const notDone = notDoneText(end);
  writeError(notDone);
  return notDone === '' ? 0 : 1;
}

async function cancel({ session, cluster, store, reader }: Place, ids: readonly string[]): Promise<number> {
  const { tasks, nowMs } = await look(reader);
  // Of an array, only the tasks that have not ended.
  const named = new Set(ids);
  const picked = pick(ids, tasks, cluster).filter((task) => named.has(task.id) || !isFinal(task.state));
  const live = process.stderr.isTTY === true && picked.length > 100;
  const ends = await cancelTasks(store, picked, nowMs, (done) => {
    if (live) writeOver(done < picked.length ? `${done} of ${countText(picked.length, 'task')}` : '');
  });
  let code = 0;
  const results: object[] = [];
  for (const [index, end] of ends.entries()) {
    const task = picked[index] as TaskView;
    results.push({ id: task.id, run: task.run, ...end });
    if (end.type !== 'canceled') code = 1;
    if (session.json) continue;
    switch (end.type) {
      case 'canceled':
        write(`${task.id} is canceled${end.wasRunning ? '. Its node stops it within a few seconds' : ''}.\n`);
        break;
      case 'ended':
        write(`${task.id} has already ended: ${end.state}.\n`);
        break;
      case 'gone':
        write(
          session.suggest(`${task.id} has just ended or was withdrawn. To check, run: synkti tasks show ${task.id}\n`),
        );
        break;
    }
  }
  if (session.json) writeJson({ cluster, tasks: results });
  return code;
}

async function retry(place: Place, ids: readonly string[], flags: Flags): Promise<number> {
  const { session, cluster, store, reader } = place;
  const { tasks, leftovers } = await look(reader);
  // Of an array, only the tasks that failed or were canceled.
  const isWanted = ({ id, key, state }: TaskView): boolean =>
    ids.includes(id) || ids.includes(key) || state === 'failed' || state === 'canceled';
  const picked = pick(ids, tasks, cluster).filter(isWanted);
  for (const task of picked) {
    const newest = tasks.findLast(({ id }) => id === task.id);
    if (newest !== undefined && newest.run > task.run) {
      throw new UserError(
        `${task.key} is not the last run of "${task.id}". The last run is ${newest.run} (${newest.state}).`,
      );
    }
  }
  const memoryMiB = flags.memory === undefined ? undefined : readMemory(flags.memory);
  const options = { fromStart: flags.fromStart === true, nowMs: Date.now(), memoryMiB };
  const next = await inParallel(picked, (task) => nextRun(store, task, options));
  const runs = freshRuns(
    next.flatMap((spec) => spec ?? []),
    leftovers,
  );
  if (memoryMiB !== undefined) {
    const room = await roomOf(session, place.spec);
    for (const run of runs) {
      const problem = misfit(run, room, cluster);
      if (problem !== null) throw new UserError(`${run.id} ${problem}`);
    }
  }
  const unsupported = await findUnsupported(session, cluster, runs);
  if (unsupported !== null) throw new UserError(`${runs[unsupported.index]?.id} ${unsupported.problem}`);
  await renewFolders(store, await session.client('s3'), runs);
  const { signal } = new AbortController();
  const end = await putTasks(store, runs, { signal, checkIds: true, now: Date.now });
  if (end.type === 'not-put') {
    if (end.why === 'failed') throw end.error;
    throw new UserError(`Another user is retrying ${several(end.duplicates)} now. To check, run: synkti tasks`);
  }
  if (session.json) writeJson({ cluster, tasks: runs.map(({ id, run, resume }) => ({ id, run, resume })) });
  else {
    for (const { id, run, resume } of runs) {
      write(
        `${id} is in the queue again as run ${run}, ${resume === null ? 'from the beginning' : 'from its last checkpoint'}.\n`,
      );
    }
  }
  return 0;
}

async function logs({ session, cluster, store, reader }: Place, ids: readonly string[], flags: Flags): Promise<number> {
  const { tasks } = await look(reader);
  const task = single(pick(ids, tasks, cluster));
  const lines = session.json ? jsonLines({ id: task.id, run: task.run }, (text) => writeWhole(visible(text))) : null;
  const terminal = process.stdout.isTTY === true && !session.json;
  const output = { terminal, write: lines?.feed ?? writeWhole, say: writeError };
  if (flags.follow !== true) {
    await writeLog(store, task, { ...output, fencingToken: readExecution(flags) });
    await lines?.end();
    return 0;
  }
  const end = await stoppable(async (signal) => {
    const last = await followLog(task, { ...output, session, store, reader, signal });
    await lines?.end();
    return last;
  });
  if (end === null) return 130;
  writeError(`${change(undefined, end, Date.now())}\n`);
  return end.state === 'done' ? 0 : 1;
}

async function clean({ session, cluster, store, reader }: Place, _: readonly string[], flags: Flags): Promise<number> {
  const ageMs = readDuration(flags.olderThan ?? '30d', '--older-than', 0, 10 * YEAR_MS);
  const { tasks, nowMs } = await look(reader);
  const remains = await remainsOf(store, tasks, nowMs - ageMs);
  if (flags.dryRun !== true) await store.remove(remains.keys);
  if (session.json) writeJson({ cluster, removed: flags.dryRun !== true, ids: remains.ids, bytes: remains.bytes });
  else if (remains.keys.length === 0) write('No checkpoints to delete.\n');
  else {
    const what = `${showBytes(remains.bytes)} of checkpoints of ${countText(remains.ids.length, 'task')}: ${several(remains.ids)}`;
    write(`${flags.dryRun === true ? 'Would delete' : 'Deleted'} ${what}.\n`);
  }
  return 0;
}
