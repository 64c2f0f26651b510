/** Builds the view of one task. Like `synkti tasks show`, it has the command, but neither variables nor secrets. */
import { specOf } from '@synkti/aws/tasks/end';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { endedMs, isFinal, readJournal, type TaskView } from '@synkti/aws/tasks/view';
import type { NodeRow } from '@synkti/client/view';
import { realRunText } from '@synkti/core/tasks/continuation/carried';
import { LOGS, leaseKey, logKey, notesKey } from '@synkti/core/tasks/queue/keys';
import { LIVE_LOG_BYTES } from '@synkti/core/tasks/queue/reports/live-log';
import { parseNotes } from '@synkti/core/tasks/queue/reports/notes';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, showBytes, showMiB, showSpan, timeText } from '@synkti/core/text/format';
import { MINUTE_MS } from '@synkti/core/units';
import { leftBehindBy, leftBehindText } from '@synkti/jobs/download';
import {
  copyLog,
  type EndedTask,
  fieldText,
  gpuText,
  type ResultFields,
  readableLog,
  totalUsage,
  withReportedUsage,
  workText,
} from '@synkti/jobs/reports';
import type { LogCard, TaskDetails, TaskRow } from '../task-cards.ts';
import type { CachedStore } from './cached-store.ts';
import { timelineOf } from './timeline.ts';

/** A node uploads the log and the usage of a task after its end, so the page keeps reading them for this long. */
const SETTLED_MS = 2 * MINUTE_MS;

interface ReadTask {
  readonly task: TaskView;
  readonly spec: TaskSpec | null;
  readonly log: ReadLog | null;
}

interface ClusterFacts {
  readonly nowMs: number;
  readonly nodes: readonly NodeRow[];
  readonly result: ResultFields | undefined;
  /** The advice for a task that has failed or was canceled. */
  readonly next?: TaskDetails['facts'];
}

interface ReadLog {
  readonly card: LogCard;
  /** It changes with everything that the card was made of. */
  readonly version: string;
}

/** Keeps the task that the user looks at, and reads it again at most once for each poll of the queue. */
export class DetailsReader {
  readonly #store: CachedStore;
  #last: { readonly version: string; readonly read: Promise<ReadTask> } | null = null;
  #record: TaskView | null = null;
  #log: ReadLog | null = null;

  constructor(store: CachedStore) {
    this.#store = store;
  }

  /** @param readMs when the queue was read */
  async read(task: TaskView | EndedTask, execution: number | null, readMs: number): Promise<ReadTask> {
    this.#store.watch(leaseKey(task));
    const isSettled = isFinal(task.state) && readMs - (endedMs(task) ?? task.submittedMs) > SETTLED_MS;
    const version = JSON.stringify([task.key, execution, isSettled || readMs]);
    if (this.#last?.version !== version) this.#last = { version, read: this.#readAgain(task, execution) };
    return this.#last.read.catch((error: unknown) => {
      this.#last = null;
      throw error;
    });
  }

  async #readAgain(listed: TaskView | EndedTask, execution: number | null): Promise<ReadTask> {
    const store = this.#store;
    const whole = 'journal' in listed ? await this.#readRecord(listed) : listed;
    const spec = await specOf(store, whole);
    const [[task = whole], log] = await Promise.all([
      withReportedUsage(store, [whole]),
      readLogEnd(store, whole, execution, this.#log),
    ]);
    this.#log = log;
    return { task, spec, log };
  }

  /** The table keeps only a summary of a task that has ended. */
  async #readRecord(task: EndedTask): Promise<TaskView> {
    if (this.#record?.key === task.key) return this.#record;
    const records = readJournal((await this.#store.get(task.journal))?.body ?? '');
    this.#record = records.findLast(({ key }) => key === task.key) ?? task;
    return this.#record;
  }
}

/** @param complete adds the flags that select the cluster to a command */
export const detailsOf = (
  { task, spec, log }: ReadTask,
  row: TaskRow,
  cluster: ClusterFacts,
  complete: (command: string) => string,
): TaskDetails => ({
  row,
  facts: [
    ...factsOf(task, spec, row, cluster),
    ...(cluster.next ?? []).map(([name, text]): [string, string] => [name.toLowerCase(), complete(text)]),
  ],
  timeline: timelineOf(task, cluster.nowMs),
  log: log?.card ?? null,
  commands: commandsOf(task).map(([name, text]) => ({ name, text: complete(`synkti tasks ${text} ${task.id}`) })),
});

function factsOf(
  task: TaskView,
  spec: TaskSpec | null,
  row: TaskRow,
  { nowMs, nodes, result }: ClusterFacts,
): TaskDetails['facts'] {
  const { lease, state, submittedMs } = task;
  const holder = state === 'running' ? (lease?.holder ?? '') : '';
  const slot = nodes.find(({ node }) => node.instanceId === holder)?.node.slotLaunch?.slot;
  const { attempts = [], output } = lease ?? {};
  const [first] = attempts;
  const usage = totalUsage(attempts, nowMs);
  const reserved = spec === null ? '' : ` of ${showMiB(spec.memoryMiB)}`;
  const left = leftBehindBy(lease, spec);
  const facts: TaskDetails['facts'] = [
    ['values', row.values],
    ['result', [...(result ?? [])].map(([name, value]) => `${name}=${fieldText(value)}`).join(' ')],
    [task.carriedFrom === undefined ? 'runs' : 'did not run', spec === null ? '' : workText(spec.work)],
    ['node', slot === undefined ? holder : `${holder} in slot ${slot}`],
    ['submitted', `${timeText(submittedMs)} UTC`],
    ['first start', first === undefined ? '' : `${showSpan(first.startedMs - submittedMs)} later`],
    ['real run', lease?.realRun === undefined ? '' : realRunText(lease.realRun)],
    ['duration', row.duration],
    ['progress', state === 'done' ? '' : row.progress],
    ['peak memory', usage === null ? '' : `${showMiB(usage.peakMemoryMiB)}${reserved}`],
    ['GPU', usage?.gpu === undefined ? '' : gpuText(usage.gpu, spec)],
    ['output', output === undefined ? '' : `${countText(output.files, 'file')}, ${showBytes(output.bytes)}`],
    ['left behind', left === null ? '' : leftBehindText(left)],
    ['cost', row.cost],
  ];
  return facts.filter(([, value]) => value !== '');
}

function commandsOf({ state, lease }: TaskView): (readonly [name: string, subcommand: string])[] {
  const show = ['show all details', 'show'] as const;
  if (!isFinal(state)) return [show, ['cancel the task', 'cancel']];
  if (state !== 'done') return [show, ['run the task again, with the same files', 'retry']];
  return (lease?.output?.files ?? 0) > 0 ? [show, ['download the output', 'get']] : [show];
}

/**
 * Reads the end of an execution's log for the page. It reads a log again only if a listing shows a change.
 *
 * Returns null if the task has not run yet. @param wanted an execution. If the task lacks it, the last one is read.
 */
async function readLogEnd(
  store: QueueStore,
  task: TaskView,
  wanted: number | null,
  known: ReadLog | null,
): Promise<ReadLog | null> {
  const { lease } = task;
  const attempt = lease?.attempts.find(({ fencingToken }) => fencingToken === wanted) ?? lease?.attempts.at(-1);
  if (lease === null || attempt === undefined) return null;
  const { fencingToken: execution, end } = attempt;
  // After any other end, the lease's tail is that of an earlier execution, and would be shown as this one's output.
  const tail = end === 'done' || end === 'failed' ? lease.tail : '';
  const listing = await store.list(`${LOGS}${task.key}/`);
  const own = listing.entries.filter(({ key }) => key.startsWith(`${LOGS}${task.key}/${execution}.`));
  const version = JSON.stringify([task.key, execution, end, tail, own.map(({ etag }) => etag)]);
  if (known?.version === version) return known;

  const whole = own.find(({ key }) => key === logKey(task, execution));
  const start = Math.max(0, (whole?.bytes ?? 0) - LIVE_LOG_BYTES);
  const range = whole === undefined || start === 0 ? undefined : { start, end: whole.bytes };
  const reads: Parameters<typeof copyLog>[0] = {
    list: async () => listing,
    copy: (key, write) => store.copy(key, write, key === whole?.key ? range : undefined),
  };
  const chunks: Buffer[] = [];
  await copyLog(reads, { ...task, lease: { ...lease, tail } }, execution, async (chunk) => {
    chunks.push(Buffer.from(chunk));
  });
  const bytes = Buffer.concat(chunks);
  const isCut = range !== undefined || bytes.length >= LIVE_LOG_BYTES;
  // The first line of a part is incomplete.
  const firstByte = isCut ? bytes.subarray(0, -1).indexOf('\n') + 1 : 0;
  const text = readableLog(bytes.toString('utf8', firstByte)).trimEnd();
  const empty = end === null ? 'The node has sent no output yet.' : 'The bucket has no log of this execution.';
  const note = isCut ? `These are the last ${showBytes(LIVE_LOG_BYTES)}.` : text === '' ? empty : '';
  const stored = own.find(({ key }) => key === notesKey(task, execution));
  const notes = parseNotes((stored && (await store.get(stored.key)))?.body ?? '');
  return { card: { execution, text, note, notes }, version };
}
