/**
 * The inputs of tasks on one machine. With `aws prepare=`, each task needs a folder, which stands for its data, packages,
 * and image. A machine needs that time to fill a folder once, and all its tasks share the result.
 */
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { Violation } from '../checks/violation.ts';
import type { Machine } from './machine.ts';
import type { Setup } from './setup.ts';

/** With all inputs in the cache, the agent still lists the data, reads the versions, and copies the working folder. */
export const WARM_START_MS = 500;

/** The installer's own tries, and the node's repetitions. */
const INDEX_FAILURE_MS = 40_000;

/** The data URL of a project. */
export const folderOf = (project: string): string => `s3://dst-data/${project}`;

interface Waiter {
  readonly isWaiting: () => boolean;
  readonly onReady: () => void;
}

export class Inputs {
  readonly #machine: Machine;
  readonly #setup: Setup;
  readonly #fills = new Map<string, Waiter[]>();
  /** The IDs of the preparations that the worker has not released, and of those among them that have not ended. */
  readonly #held = new Set<number>();
  readonly #preparing = new Set<number>();

  constructor(machine: Machine, setup: Setup) {
    this.#machine = machine;
    this.#setup = setup;
  }

  /** Fetches the inputs of a peer's task. `aws preparations=` lets that fail or hang, and `aws index-down=` for a while. */
  prepare(id: number, spec: TaskSpec, deliver: (event: WorkerEvent) => void): void {
    if (this.#preparing.size > 0) throw new Violation('No harm', 'a node prepares for two tasks at once');
    if (this.#machine.bridge?.worker.state.drain) throw new Violation('No harm', 'a draining node prepares for a task');
    this.#preparing.add(id);
    const end = (problem: string | null, isIndexDown = false): void => {
      this.#preparing.delete(id);
      deliver({ type: 'inputs-prepared', id, problem, isIndexDown });
    };
    const { preparations, prepareMs, indexDownMs } = this.#setup;
    this.#held.add(id);
    const worldMs = this.#machine.context().nowMs - this.#machine.monoOffsetMs;
    const isCached = spec.data.every((folder) => this.#machine.node.cachedFolders.has(folder));
    if (worldMs < indexDownMs && !isCached) this.#machine.after(INDEX_FAILURE_MS, () => end('the index is down', true));
    else if (preparations === 'fail') this.#machine.after(prepareMs / 2, () => end('the download failed'));
    else if (preparations === 'work')
      this.provide(
        spec,
        () => this.#held.has(id),
        () => this.#machine.after(0, () => end(null)),
      );
  }

  release(id: number): void {
    this.#held.delete(id);
    this.#preparing.delete(id);
  }

  /** Calls `onReady` once the machine has the task's inputs. A fill that nobody waits for any longer leaves nothing. */
  provide({ data: [folder] }: TaskSpec, isWaiting: () => boolean, onReady: () => void): void {
    const machine = this.#machine;
    const { cachedFolders } = machine.node;
    if (folder === undefined) onReady();
    else if (cachedFolders.has(folder)) machine.after(WARM_START_MS, onReady);
    else if (this.#fills.get(folder)?.some((waiter) => waiter.isWaiting())) {
      this.#fills.get(folder)?.push({ isWaiting, onReady });
    } else {
      const waiters = [{ isWaiting, onReady }];
      this.#fills.set(folder, waiters);
      machine.after(this.#setup.prepareMs, () => {
        if (this.#fills.get(folder) === waiters) this.#fills.delete(folder);
        const left = waiters.filter((waiter) => waiter.isWaiting());
        if (left.length > 0) cachedFolders.add(folder);
        for (const waiter of left) waiter.onReady();
      });
    }
  }
}
