/** An agent with both of its controllers: the node's and the task worker. It connects them as agent/tasks/bridge.ts does. */
import { toPeerView } from '../../../agent/tasks/bridge.js';
import { liveMembers } from '../../../core/gossip/gossip.js';
import { isCordoned, taskDeadlineMs } from '../../../core/node/drain/tasks.js';
import type { NodeEffect } from '../../../core/node/port.js';
import { workerRole } from '../../../core/node/scaling/sizing.js';
import { type InstanceSize, instanceSize, taskCapacity } from '../../../core/scaling/instance-sizes.js';
import type { WorkerEvent } from '../../../core/tasks/worker/port.js';
import { openTasksIn, summarizeWorker } from '../../../core/tasks/worker/summary.js';
import { countUnsettledTasks } from '../../../core/tasks/worker/worker.js';
import { after } from '../../../core/time.js';
import type { Machine } from '../machine.js';
import { type Environment, Machine as WorkerMachine } from '../tasks/machine.js';

export const WORKLOAD = 'web';

export class Agent {
  readonly node: Machine;
  readonly worker: WorkerMachine;
  readonly size: InstanceSize;
  isStarted = false;
  /** The last event of each type that the worker got, as JSON. */
  readonly #reported = new Map<string, string>();
  #published: WorkerMachine['published'] = null;
  #newestTaskAt = 0;

  constructor(node: Machine, tasks: Environment) {
    this.node = node;
    this.size = instanceSize(node.controller.identity.instanceType) as InstanceSize;
    this.worker = new WorkerMachine(tasks, node.id, taskCapacity(this.size));
  }

  carryOut(effect: NodeEffect): void {
    if (effect.type === 'start-workload') {
      this.isStarted = true;
      this.worker.start();
    } else if (effect.type === 'stop-workload') {
      this.worker.deliver({ type: 'stop', timeoutMs: effect.timeoutMs });
    } else if (effect.type === 'exit') {
      this.worker.end();
    }
  }

  /** Tells each controller what has changed in the other. */
  exchange(nowMs: number): void {
    if (!this.isStarted || !this.node.running || !this.worker.alive) return;
    const { node, worker } = this;
    const state = node.controller;
    if (state.leaving !== null)
      this.#report({ type: 'leaving', deadlineMs: taskDeadlineMs(state), cause: state.leaving.cause });
    this.#report({ type: 'cordon', isCordoned: isCordoned(state) });
    this.#report({ type: 'role', role: workerRole(state) });
    const peers = liveMembers(state.gossip).filter(({ id }) => id !== node.id);
    // The workers of these schedules address each other by their instance IDs.
    this.#report({
      type: 'peers',
      peers: peers.map((peer) => ({ ...toPeerView(peer), address: { host: peer.id, port: 1 } })),
    });
    const newestTaskAt = Math.max(0, ...peers.map(({ meta }) => meta.newestTaskAt));
    if (newestTaskAt > this.#newestTaskAt) worker.deliver({ type: 'work-announced' });
    this.#newestTaskAt = Math.max(this.#newestTaskAt, newestTaskAt);

    if (worker.published !== null && worker.published !== this.#published) node.deliver(worker.published);
    this.#published = worker.published;
    const status = {
      health: worker.stopped ? 'stopped' : 'healthy',
      inFlight: countUnsettledTasks(worker.worker),
    } as const;
    node.deliver({ type: 'workload', name: WORKLOAD, status });
    const seen = openTasksIn(summarizeWorker(worker.worker));
    // The two controllers of these schedules have different monotonic clocks.
    const openTasks = seen === null ? null : { ...seen, seenMs: after(seen.seenMs, nowMs - worker.context().nowMs) };
    node.deliver({ type: 'usage', cpuPercent: null, gpuPercent: null, openTasks });
  }

  #report(event: WorkerEvent): void {
    const json = JSON.stringify(event);
    if (this.#reported.get(event.type) === json) return;
    this.#reported.set(event.type, json);
    this.worker.deliver(event);
  }
}
