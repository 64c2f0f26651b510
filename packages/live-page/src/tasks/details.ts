/** Builds the view of one task. Like `synkti tasks show`, it has the command, but neither variables nor secrets. */
import { specOf } from '@synkti/aws/tasks/end';
import { endedMs, isFinal, readJournal, type TaskView } from '@synkti/aws/tasks/view';
import type { NodeRow } from '@synkti/client/view';
import { realRunText } from '@synkti/core/tasks/continuation/carried';
import { leaseKey } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, showBytes, showMiB, showSpan, timeText } from '@synkti/core/text/format';
import { MINUTE_MS } from '@synkti/core/units';
import { leftBehindBy, leftBehindText } from '@synkti/jobs/download';
import {
  type EndedTask,
  fieldText,
  gpuText,
  type ResultFields,
  totalUsage,
  withReportedUsage,
  workText,
} from '@synkti/jobs/reports';
import type { TaskDetails, TaskRow } from '../task-cards.ts';
import type { CachedStore } from './cached-store.ts';
import { type ReadLog, readLogEnd } from './log.ts';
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
