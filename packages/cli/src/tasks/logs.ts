/** Shows the output of tasks. */

import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { isFinal, type TaskView } from '@synkti/aws/tasks/view';
import { isProjectTask } from '@synkti/core/tasks/queue/files/task-folders';
import { visible } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { readWhole } from '@synkti/core/text/values';
import {
  copyLog,
  readableChunks,
  readableLog,
  readLog,
  readNotes,
  readSetupLog,
  selectWithNotes,
  splitNodeLines,
} from '@synkti/jobs/reports';
import { jsonLines } from './json-lines.ts';

interface LogOutput {
  /** True for a terminal: control characters are replaced with `?`. */
  readonly terminal: boolean;
  readonly write: (chunk: string | Uint8Array) => Promise<void>;
  /** Prints messages to the user, separate from the log. */
  readonly say: (text: string) => void;
  /** Completes the commands in a text. */
  readonly suggest?: (text: string) => string;
}

interface LogOptions extends LogOutput {
  /** Fencing token of an execution. Null: the last one. */
  readonly fencingToken: number | null;
}

/** The number of logs that are in memory at the same time. */
const LOGS_AT_ONCE = 16;

interface ExecutionFlags {
  readonly execution?: string;
  readonly follow?: boolean;
}

/** Returns the fencing token of the execution that the user has selected. Null: the last one. @throws UserError */
export function readExecution({ execution, follow: follows }: ExecutionFlags): number | null {
  if (execution === undefined) return null;
  const fencingToken = readWhole(execution, '--execution', 1, 1_000_000_000);
  if (follows === true) throw new UserError('Use either --execution or --follow, not both.');
  return fencingToken;
}

/** Returns notes as lines for stderr. @param id names the task, if the command has several */
export const notesText = (notes: readonly string[], id?: string): string =>
  notes.map((note) => `synkti: ${id === undefined ? '' : `${id}: `}${note}\n`).join('');

/** @throws UserError when there is no log */
export async function writeLog(store: QueueStore, task: TaskView, options: LogOptions): Promise<void> {
  const { fencingToken, terminal, write, say, suggest = String } = options;
  // One decoder reads all chunks, because the bytes of a character can span two of them.
  const decoder = new TextDecoder();
  const readable = readableChunks();
  const writeChunk = (chunk: string | Uint8Array): Promise<void> => {
    if (typeof chunk === 'string') return writeTail(store, task, chunk, options);
    return write(terminal ? readable(decoder.decode(chunk, { stream: true })) : chunk);
  };
  const onCut = (): void => say('These are only the last lines, because the node has not uploaded the whole log.\n');
  const hasOutput = await copyLog(store, task, fencingToken, writeChunk, onCut);
  if (!hasOutput && !hasRun(task)) throw new UserError(whyEmpty(task));
  if (!hasOutput) say(`${whyEmpty(task)}\n`);
  const notes = await readNotes(store, task, fencingToken);
  if (notes.length > 0) say(suggest(notesText(notes)));
}

/** Writes a log of which the bucket has only the lines in the lease. */
async function writeTail(store: QueueStore, task: TaskView, tail: string, output: LogOutput): Promise<void> {
  const { terminal, write, say } = output;
  if (terminal) return write(`${readableLog(tail).trimEnd()}\n`);
  // The output of `synkti run` can be a result, to which the node's remarks on the output folder do not belong.
  const ofNode = task.state === 'done' ? splitNodeLines(task.lease).ofNode : '';
  const spec = ofNode === '' ? null : await specOf(store, task);
  if (spec === null || !isProjectTask(spec)) return write(tail);
  await write(tail.slice(0, -ofNode.length));
  say(ofNode);
}

/** @param tasks one task, or the members of one array. @throws UserError */
export async function writeSetupLog(store: QueueStore, tasks: readonly TaskView[], options: LogOptions): Promise<void> {
  const { fencingToken, terminal, write, say } = options;
  const [task] = tasks;
  if (task === undefined || new Set(tasks.map(({ array, id }) => array ?? id)).size > 1) {
    throw new UserError('--setup is for one task or one array. Specify only one.');
  }
  const copy = await readSetupLog(store, tasks, fencingToken);
  if (copy === null) throw new UserError(`Task "${task.id}" ${await whyNoSetupLog(store, task, tasks.length === 1)}`);
  if (copy.part > 0 || copy.endByte > copy.bytes.length) say('The start of the output is left out.\n');
  if (copy.bytes.length === 0) say('The setup has written nothing.\n');
  else await write(terminal ? readableLog(copy.bytes.toString()) : copy.bytes);
}

async function whyNoSetupLog(store: QueueStore, task: TaskView, isOnly: boolean): Promise<string> {
  const spec = await specOf(store, task);
  if (spec?.workdir?.setup === undefined) return 'has no setup.';
  if (spec.suspend === true) return 'writes the output of its setup to its main log. Leave out --setup.';
  if (!hasRun(task)) return 'has not run yet.';
  if (task.array === null)
    return 'has no setup log. It did not reach the setup, or its node runs a release older than 0.7.';
  const advice = isOnly ? `\nTo see the setup log of its array:\n  synkti tasks logs ${task.array} --setup` : '';
  return `has no setup log. Its node had already run the setup for another task, or runs a release older than 0.7.${advice}`;
}

/** Writes the logs of several tasks one after the other. Each line names its task. */
export async function writeLogs(
  store: QueueStore,
  tasks: readonly TaskView[],
  { terminal, write, say, suggest = String, json }: LogOutput & { readonly json: boolean },
): Promise<void> {
  const noted = new Set(await selectWithNotes(store, tasks));
  for (let at = 0; at < tasks.length; at += LOGS_AT_ONCE) {
    const some = tasks.slice(at, at + LOGS_AT_ONCE);
    const logs = await inParallel(some, async (task) => ({
      task,
      log: await readLog(store, task),
      notes: noted.has(task) ? await readNotes(store, task) : [],
    }));
    for (const { task, log, notes } of logs) {
      if (log === '') say(`${whyEmpty(task)}\n`);
      else if (json) {
        const lines = jsonLines({ id: task.id, run: task.run }, (text) => write(visible(text)));
        await lines.feed(log);
        await lines.end();
      } else {
        const lines = (terminal ? readableLog(log) : log).replace(/\n$/, '').split('\n');
        await write(lines.map((line) => `${task.id}: ${line}\n`).join(''));
      }
      if (notes.length > 0) say(suggest(notesText(notes, task.id)));
    }
  }
}

const hasRun = ({ lease }: TaskView): boolean => (lease?.attempts.length ?? 0) > 0;

function whyEmpty(task: TaskView): string {
  if (task.isAbandoned) {
    return `Task "${task.id}" had ${hasRun(task) ? 'uploaded no log' : 'not started'} when its cluster was deleted.`;
  }
  if (!hasRun(task)) return `Task "${task.id}" has no log because it has not run yet.`;
  if (isFinal(task.state)) return `Task "${task.id}" wrote nothing.`;
  return `Task "${task.id}" runs on ${task.lease?.attempts.at(-1)?.instanceId}, which has sent no output yet.`;
}
