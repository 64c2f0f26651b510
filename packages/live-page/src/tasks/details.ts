/** Builds the view of one task or array. Like `synkti tasks show`, it has the command, but neither variables nor secrets. */
import { specOf } from '@synkti/aws/tasks/end';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { endedMs, isFinal, readJournal, type TaskView } from '@synkti/aws/tasks/view';
import type { NodeRow } from '@synkti/client/view';
import { realRunText } from '@synkti/core/tasks/continuation/carried';
import { splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { LOGS, leaseKey, liveLogKey, logKey, notesKey } from '@synkti/core/tasks/queue/keys';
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
import type { CurvesCard, LogCard, TaskDetails, TaskRow } from '../task-cards.ts';
import type { CachedStore } from './cached-store.ts';
import { type RowSources, type TaskGroup, valuesOf } from './table.ts';
import { countInterruptions, timelineOf } from './timeline.ts';

/** A node uploads the log and the usage of a task after its end, so the page keeps reading them for this long. */
const SETTLED_MS = 2 * MINUTE_MS;
const MAX_DRAWN_TASKS = 36;

type Charts = Omit<CurvesCard, 'runs'>;
type Complete = (command: string) => string;

interface ReadTask {
  readonly task: TaskView;
  readonly spec: TaskSpec | null;
  readonly log: ReadLog | null;
}

interface ClusterFacts {
  readonly nowMs: number;
  readonly nodes: readonly NodeRow[];
  readonly result: ResultFields | undefined;
  readonly curves: Charts;
  /** The advice for a task that has failed or was canceled. */
  readonly next?: TaskDetails['facts'];
}

interface ReadLog {
  readonly card: LogCard;
  readonly isCut: boolean;
  /** When the node has stored the log of an execution that still runs. */
  readonly sentMs: number | undefined;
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
  complete: Complete,
): TaskDetails => ({
  row,
  facts: [
    ...factsOf(task, spec, row, cluster),
    ...(cluster.next ?? []).map(([name, text]): [string, string] => [name.toLowerCase(), complete(text)]),
  ],
  timeline: timelineOf(task, cluster.nowMs),
  log: log && { ...log.card, note: `${ageText(log, cluster.nowMs)} ${log.card.note}`.trim() },
  curves: { ...cluster.curves, runs: [] },
  commands: [
    ...(log?.isCut
      ? [
          {
            name: 'print all of the log that the bucket has',
            text: complete(`synkti tasks logs ${task.id} --execution ${log.card.execution}`),
          },
        ]
      : []),
    ...commandsOf(task.id, [task], complete),
  ],
});

const ageText = ({ sentMs }: ReadLog, nowMs: number): string =>
  sentMs === undefined ? '' : `The node last sent new output ${showSpan(Math.max(0, nowMs - sentMs))} ago.`;

const fieldsText = (fields: ResultFields | undefined): string =>
  [...(fields ?? [])].map(([name, value]) => `${name}=${fieldText(value)}`).join(' ');

/** Of a large array, the page draws the running tasks, which the user can still cancel, and then the last ones to end. */
export function drawnTasks({ tasks }: TaskGroup): TaskView[] {
  const rank = (task: TaskView): number => (task.state === 'running' ? Number.MAX_VALUE : (endedMs(task) ?? 0));
  const indexOf = ({ id }: TaskView): number => splitMemberId(id)?.index ?? 0;
  return tasks
    .toSorted((a, b) => rank(b) - rank(a))
    .slice(0, MAX_DRAWN_TASKS)
    .sort((a, b) => indexOf(a) - indexOf(b));
}

export function arrayDetailsOf(
  group: TaskGroup,
  row: TaskRow,
  curves: Charts,
  resultOf: RowSources['resultOf'],
  complete: Complete,
): TaskDetails {
  const runs = drawnTasks(group).map((task) => {
    const interruptions = countInterruptions(task.lease);
    const parts = [
      valuesOf(task),
      fieldsText(resultOf(task)),
      interruptions > 0 && countText(interruptions, 'interruption'),
    ];
    return {
      id: task.id,
      state: task.state,
      text: parts.filter(Boolean).join(' · '),
      commands: commandsOf(task.id, [task], complete),
    };
  });
  const notes = [
    curves.charts.length === 0 && 'No task has reported a number yet. To see curves, call synkti.report.',
    runs.length < group.tasks.length &&
      `The page draws ${runs.length} of ${group.tasks.length} tasks, starting with those that run.`,
    curves.note,
  ];
  const facts: TaskDetails['facts'] = [
    ['done', row.progress],
    ['duration', row.duration],
    ['cost', row.cost],
  ];
  return {
    row,
    facts: facts.filter(([, value]) => value !== ''),
    timeline: null,
    log: null,
    curves: { charts: curves.charts, runs, note: notes.filter(Boolean).join(' ') },
    commands: commandsOf(row.name, group.tasks, complete),
  };
}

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
    [state === 'done' ? 'result' : 'reported', fieldsText(result)],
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

/** @param id names the task, or the array of these tasks */
function commandsOf(id: string, tasks: readonly TaskView[], complete: Complete): TaskDetails['commands'] {
  const isOwn = tasks[0]?.id === id;
  const isOpen = tasks.some(({ state }) => !isFinal(state));
  const isDone = tasks.every(({ state }) => state === 'done');
  const commands = [
    [true, 'show all details', 'show'],
    [isOpen, isOwn ? 'cancel the task' : 'cancel all of its tasks', 'cancel'],
    [!isOpen && !isDone, `run ${isOwn ? 'the task' : 'its unfinished tasks'} again, with the same files`, 'retry'],
    [isDone && tasks.some(({ lease }) => (lease?.output?.files ?? 0) > 0), 'download the output', 'get'],
  ] as const;
  return commands.flatMap(([applies, name, word]) =>
    applies ? { name, text: complete(`synkti tasks ${word} ${id}`) } : [],
  );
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
  const sentMs = end === null ? own.find(({ key }) => key === liveLogKey(task, execution))?.modifiedMs : undefined;
  return { card: { execution, text, note, notes }, isCut, sentMs, version };
}
