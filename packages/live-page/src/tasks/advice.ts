/** Looks up which tasks have continued the failed ones. That takes several listings, so the page keeps each answer a while. */
import { queueReader } from '@synkti/aws/tasks/reader';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { isStuck, type TaskView } from '@synkti/aws/tasks/view';
import type { Blockage, Obstacle } from '@synkti/core/tasks/gates/blockage';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { MINUTE_MS } from '@synkti/core/units';
import type { TaskQueue } from '@synkti/jobs';
import { isUnfinished, type NextStep, readNextStep, withContinuedObstacles } from '@synkti/jobs/continue';

interface Answer<T> {
  readonly untilMs: number;
  readonly value: Promise<T>;
}

export class BoardAdvice {
  /** Calls of one reader must not overlap, so each question gets a new one. */
  readonly #openQueue: () => Pick<TaskQueue, 'store' | 'reader'>;
  #next: (Answer<NextStep | null> & { readonly key: string }) | null = null;
  #stuck: Answer<readonly TaskView[]> | null = null;

  constructor(store: QueueStore, leaseMs: number) {
    this.#openQueue = () => ({ store, reader: queueReader(store, leaseMs) });
  }

  async nextStep(task: TaskView, spec: TaskSpec | null, nowMs: number): Promise<NextStep['facts']> {
    if (!isUnfinished(task)) return [];
    if (this.#next?.key !== task.key || nowMs >= this.#next.untilMs) {
      const value = readNextStep(this.#openQueue(), task.id, [task], spec).catch(() => null);
      this.#next = { key: task.key, untilMs: nowMs + MINUTE_MS, value };
    }
    return (await this.#next.value)?.facts ?? [];
  }

  async explain(
    blocked: Blockage,
    { tasks, nowMs }: { tasks: ReadonlyMap<string, TaskView>; nowMs: number },
  ): Promise<Blockage> {
    const { obstacle } = blocked;
    if (obstacle === null) return blocked;
    if (this.#stuck === null || nowMs >= this.#stuck.untilMs) {
      const onePerGate = new Map([...tasks.values()].filter(isStuck).map((task) => [task.blocked?.obstacle, task]));
      this.#stuck = {
        untilMs: nowMs + MINUTE_MS,
        value: withContinuedObstacles(this.#openQueue(), [...onePerGate.values()]),
      };
    }
    const isSame = (other?: Obstacle | null): boolean => other?.id === obstacle.id && other.array === obstacle.array;
    const continuedBy = (await this.#stuck.value).map((task) => task.blocked?.obstacle).find(isSame)?.continuedBy;
    return continuedBy === undefined ? blocked : { ...blocked, obstacle: { ...obstacle, continuedBy } };
  }
}
