/** Invariants of pipelines. They follow from the plan and the history of the leases alone, and never read a gate. */
import { parseLeaseKey } from '../../../core/tasks/queue/keys.js';
import { parseLease } from '../../../core/tasks/queue/parse.js';
import { type TaskSpec, taskKey } from '../../../core/tasks/queue/task.js';
import { Violation } from '../checkers.js';
import type { GraphTask } from './graph-plan.js';
import type { StoredObject } from './s3.js';

export const idsOf = ({ id, count }: GraphTask): string[] =>
  count === undefined ? [id] : Array.from({ length: count }, (_, index) => `${id}-${index}`);

export class GraphCheckers {
  /** When each ID was first started, and when it was done. */
  readonly startedMs = new Map<string, number>();
  readonly doneMs = new Map<string, number>();
  /** The most tasks of each throttled array that had started and not ended. */
  readonly peaks = new Map<string, number>();
  /** How often a node has claimed a task that was already archived. */
  revivals = 0;
  readonly #tasks: readonly GraphTask[];
  readonly #nowMs: () => number;
  readonly #ended = new Set<string>();
  readonly #archived = new Set<string>();
  readonly #active = new Map<string, string>();

  constructor(tasks: readonly GraphTask[], nowMs: () => number) {
    this.#tasks = tasks;
    this.#nowMs = nowMs;
  }

  changed(key: string, after: StoredObject | null): void {
    const run = parseLeaseKey(key);
    if (run === null) return;
    const name = taskKey(run);
    if (this.#ended.has(name)) {
      if (after === null) this.#archived.add(name);
      else if (this.#archived.has(name)) this.revivals++;
      return;
    }
    const lease = parseLease(after?.body ?? '');
    const task = this.#taskOf(run.id);
    if (!lease.ok || task === undefined) return;
    const { state } = lease.value;
    if (state !== 'held' && state !== 'free') {
      this.#ended.add(name);
      this.#active.delete(name);
      if (state === 'done') this.doneMs.set(run.id, this.#nowMs());
      return;
    }
    this.#active.set(name, task.id);
    if (task.maxRunning === undefined) return;
    const active = [...this.#active.values()].filter((id) => id === task.id).length;
    this.peaks.set(task.id, Math.max(active, this.peaks.get(task.id) ?? 0));
    if (active > task.maxRunning) throw this.#violation(`${active} tasks of ${task.id} run at once`);
  }

  /** @param isReceived whether the task comes from a draining node, and starts before its node has the lease */
  starts(spec: TaskSpec, isReceived: boolean): void {
    if (this.#archived.has(taskKey(spec)) && !isReceived) throw this.#violation(`${taskKey(spec)} runs after its end`);
    const early = this.predecessorsOf(spec.id).find((id) => !this.doneMs.has(id));
    if (early !== undefined) throw this.#violation(`${spec.id} starts before ${early} is done`);
    if (!this.startedMs.has(spec.id)) this.startedMs.set(spec.id, this.#nowMs());
  }

  predecessorsOf(id: string): string[] {
    return (this.#taskOf(id)?.after ?? []).flatMap((name) => {
      const task = this.#tasks.find((one) => one.id === name);
      return task === undefined ? [name] : idsOf(task);
    });
  }

  get unfinished(): string[] {
    return this.#tasks.flatMap(idsOf).filter((id) => !this.doneMs.has(id));
  }

  atEnd(gates: readonly string[]): void {
    if (this.unfinished.length > 0) throw this.#violation(`forgotten: ${this.unfinished.join(', ')}`);
    if (gates.length > 0) throw this.#violation(`not deleted: ${gates.join(', ')}`);
  }

  #taskOf(id: string): GraphTask | undefined {
    return this.#tasks.find((task) => idsOf(task).includes(id));
  }

  #violation(what: string): Violation {
    return new Violation(`at ${(this.#nowMs() / 1000).toFixed(3)} s: ${what}`);
  }
}
