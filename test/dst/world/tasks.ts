/**
 * The user of the task queue, who submits, cancels, and retries with the real code of the command line. This file also
 * keeps the truth about each task, which it takes from the submissions and from the leases in S3.
 */
import { cancelTasks } from '@synkti/aws/tasks/end';
import { queueReader } from '@synkti/aws/tasks/reader';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { isFinal } from '@synkti/aws/tasks/view';
import { memberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { openKey } from '@synkti/core/tasks/queue/keys';
import { tasksFrom } from '@synkti/core/tasks/queue/submission';
import type { Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { nextRun, planTasks, putTasks } from '@synkti/jobs/test/internals';
import { NoAnswer, queueStoreOf } from './client.ts';
import { folderOf } from './inputs.ts';
import type { Node } from './node.ts';
import type { ProgramRun } from './program.ts';
import type { World } from './world.ts';

/** The latest run of a task. All times are virtual. */
export interface Task {
  readonly id: string;
  /** The ID of its array, or its own. */
  readonly group: string;
  readonly submittedMs: number;
  /** For a member of an array, the spec of the array. */
  spec: TaskSpec;
  lease: Lease | null;
  /** `value` is the variable VALUE, which a sweep sets. */
  readonly starts: { readonly atMs: number; readonly node: Node; readonly value?: string | undefined }[];
  /** When its programs began and ended. The end of a program that was lost with its node is null. */
  readonly runs: ProgramRun[];
  doneMs: number | null;
}

export const hasEnded = ({ lease }: Task): boolean =>
  lease !== null && lease.state !== 'held' && lease.state !== 'free';

/** The time from the submission to the start of the first program. */
export const waitOf = ({ runs, submittedMs }: Task): number | null => (runs[0] ? runs[0].fromMs - submittedMs : null);

/** The times from the end of each program to the start of the next one. */
export const gapsOf = ({ runs }: Task): number[] =>
  runs.slice(1).flatMap(({ fromMs }, index) => {
    const endMs = runs[index]?.toMs ?? null;
    return endMs === null ? [] : fromMs - endMs;
  });

export class Tasks {
  readonly all = new Map<string, Task>();
  /** The tasks whose latest run has not ended. */
  readonly open = new Set<Task>();
  /** The number of commands that the user has not finished. */
  pendingCommands = 0;
  readonly #groups = new Map<string, Task[]>();
  readonly #beginnings = new Map<string, number>();
  readonly #world: World;
  #lastCommand: Promise<void> = Promise.resolve();

  constructor(world: World) {
    this.#world = world;
  }

  /** The members of an array, or the task with this ID. */
  named(name: string): readonly Task[] {
    return this.#groups.get(name) ?? [this.all.get(name) ?? []].flat();
  }

  predecessorsOf({ spec }: Task): Task[] {
    return (spec.after ?? []).flatMap((name) => this.named(name));
  }

  /** Returns how often a program of the task has begun, on any machine and in any run. */
  countBeginning(taskKey: string): number {
    const id = taskKey.replace(/\.\d+$/, '');
    this.#beginnings.set(id, (this.#beginnings.get(id) ?? 0) + 1);
    return this.#beginnings.get(id) ?? 0;
  }

  onLease(lease: Lease): void {
    const task = this.all.get(lease.id);
    // A late claim can follow the end of a task.
    if (task?.spec.run !== lease.run || hasEnded(task)) return;
    task.lease = lease;
    if (hasEnded(task)) this.open.delete(task);
    if (lease.state === 'done') task.doneMs = this.#world.queue.nowMs;
  }

  /**
   * @param lines the lines of a task file
   * @param dies whether the user's machine is turned off as soon as the tasks are written
   */
  submit(lines: readonly object[], dies = false): void {
    let isTurnedOff = false;
    this.#command(
      () => isTurnedOff,
      async (store) => {
        const arrays = new Map<string, readonly number[]>();
        await this.#put(store, this.#specsOf(lines, arrays), arrays, () => {
          isTurnedOff = dies;
        });
      },
    );
  }

  /** Puts plain tasks into the queue at once, without the requests of a client. */
  place(lines: readonly object[]): void {
    for (const spec of this.#specsOf(lines, new Map())) {
      this.#add(spec.id, spec);
      this.#world.s3.put('cli', openKey(spec), JSON.stringify(spec));
    }
  }

  /** @param requests after this many writes, the user's machine is turned off */
  cancel(ids: readonly string[], requests = Number.POSITIVE_INFINITY, keepsFiles = false): void {
    let writes = 0;
    this.#command(
      () => writes >= requests,
      async (store) => {
        const { tasks } = await this.#reader(store).readOpen();
        const counted = async (isWritten: Promise<boolean>): Promise<boolean> => isWritten.finally(() => writes++);
        const counting: QueueStore = {
          ...store,
          create: (...args) => counted(store.create(...args)),
          replace: (...args) => counted(store.replace(...args)),
        };
        const views = tasks.filter(({ id, state }) => ids.includes(id) && !isFinal(state));
        await cancelTasks(counting, views, this.#world.context().wallMs, undefined, keepsFiles);
      },
    );
  }

  /** Retries the tasks that have failed or were canceled, like `synkti tasks retry --failed`. */
  retry(): void {
    this.#command(
      () => false,
      async (store) => {
        const { tasks } = await this.#reader(store).read();
        const views = tasks.filter(
          ({ id, run, state }) => (state === 'failed' || state === 'canceled') && run === this.all.get(id)?.spec.run,
        );
        const options = { fromStart: false, nowMs: this.#world.context().wallMs };
        const specs = await Promise.all(views.map((view) => nextRun(store, view, options)));
        if (specs.length > 0) await this.#put(store, specs, new Map(), () => {});
      },
    );
  }

  #specsOf(lines: readonly object[], arrays: Map<string, readonly number[]>): readonly TaskSpec[] {
    const unused = (): never => {
      throw new Error('The tasks of a story have IDs, and neither variables nor folders.');
    };
    const { wallMs } = this.#world.context();
    const specs = tasksFrom(lines, { wallMs, arrays, newId: unused, variable: unused, pack: unused });
    if (!specs.ok) throw new Error(specs.error);
    // The tasks with an output stand for those of `synkti run`, whose files a node rescues.
    const marked = specs.value.map((spec) => ({ ...spec, ...(spec.output !== undefined && { runPlace: {} }) }));
    const { prepareMs } = this.#world.setup;
    const needsDefault = ({ data }: TaskSpec): boolean => prepareMs > 0 && data.length === 0;
    return marked.map((spec) => (needsDefault(spec) ? { ...spec, data: [folderOf('main')] } : spec));
  }

  #reader(store: QueueStore) {
    return queueReader(store, this.#world.setup.leaseMs);
  }

  async #put(
    store: QueueStore,
    specs: readonly TaskSpec[],
    arrays: ReadonlyMap<string, readonly number[]>,
    onWritten: () => void,
  ): Promise<void> {
    const world = this.#world;
    const started = new Set(specs.flatMap(({ id }) => (this.all.get(id)?.lease?.attempts.length ? id : [])));
    const plan = await planTasks({ store, reader: this.#reader(store) }, specs, { arrays, started, subjectOf: String });
    let count = 0;
    for (const spec of specs) {
      const ids = arrays.get(spec.id)?.map((index) => memberId(spec.id, index));
      const members = (ids ?? [spec.id]).map((id) => this.#add(id, spec));
      if (ids !== undefined) this.#groups.set(spec.id, members);
      count += members.length;
    }
    const { signal } = new AbortController();
    const onPut = (done: number): unknown => done === count && onWritten();
    const options = { signal, checkIds: false, now: () => world.context().wallMs, arrays, plan, onPut };
    const end = await putTasks(store, specs, options);
    if (end.type === 'not-put') throw end.error;
  }

  #add(id: string, spec: TaskSpec): Task {
    const submittedMs = this.#world.queue.nowMs;
    const fresh = { id, group: spec.id, submittedMs, spec, lease: null, starts: [], runs: [], doneMs: null };
    const task = this.all.get(id) ?? fresh;
    Object.assign(task, { spec, lease: null });
    this.all.set(id, task);
    this.open.add(task);
    return task;
  }

  /** The user runs one command at a time. */
  #command(isTurnedOff: () => boolean, run: (store: QueueStore) => Promise<void>): void {
    const world = this.#world;
    this.pendingCommands++;
    this.#lastCommand = this.#lastCommand
      .then(() => run(queueStoreOf(world, 'cli', { isTurnedOff })))
      .catch((error: unknown) => {
        if (!(error instanceof NoAnswer || error instanceof UserError)) throw error;
        world.log('user', 'command-failed', { why: error.message || 'the machine was turned off' });
      })
      .finally(() => this.pendingCommands--);
    world.queue.spawn(this.#lastCommand);
  }
}
