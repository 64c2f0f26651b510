/** Connects a node's controller to its task worker, as agent/tasks/bridge.ts and agent/tasks/host.ts do. */
import { toPeerView } from '@synkti/agent/tasks/bridge';
import { liveMembers } from '@synkti/core/gossip/gossip';
import type { Member, WorkloadHealth } from '@synkti/core/gossip/member';
import { isCordoned, taskDeadlineMs } from '@synkti/core/node/drain/tasks';
import { workerRole } from '@synkti/core/node/scaling/sizing';
import type { NodeState } from '@synkti/core/node/state';
import type { WorkerEffect, WorkerEvent } from '@synkti/core/tasks/worker/port';
import { openTasksIn, summarizeWorker } from '@synkti/core/tasks/worker/summary';
import { countUnsettledTasks } from '@synkti/core/tasks/worker/worker';
import type { Machine } from './machine.ts';
import { Worker } from './worker.ts';
import type { World } from './world.ts';

/** The workload is unhealthy after this many failures in a row to list the queue. */
const MAX_LIST_FAILURES = 5;

/** The worker can be of this release even beside the controller of an earlier one, which has at most a flag for its canary. */
export function takesNoTasks(state: NodeState): boolean {
  const canary: { readonly phase?: string; readonly isUnderTest?: boolean } | null | undefined = state.repair?.canary;
  if (canary?.phase !== undefined) return isCordoned(state);
  return isCordoned(
    Object.create(state, { repair: { value: { canary: { phase: canary?.isUnderTest ? 'test' : 'none' } } } }),
  );
}

export class Bridge {
  readonly worker: Worker;
  health: WorkloadHealth = 'starting';
  readonly #world: World;
  readonly #machine: Machine;
  /** What the two controllers were last told, by subject. */
  readonly #told = new Map<string, readonly unknown[]>();
  #newestTaskAt = 0;
  #listFailures = 0;
  #isWorkerHealthy = true;

  constructor(world: World, machine: Machine) {
    this.#world = world;
    this.#machine = machine;
    this.worker = new Worker(world, machine, this);
    this.#push({ type: 'start' });
  }

  stop(timeoutMs: number): void {
    this.#push({ type: 'stop', timeoutMs });
  }

  /** Tells the worker what a step of the node has changed. */
  observe(): void {
    const state = this.#machine.controller;
    if (state.leaving !== null) {
      const [deadlineMs, { cause }] = [taskDeadlineMs(state), state.leaving];
      if (this.#isNews('drain', [deadlineMs, cause])) this.#push({ type: 'leaving', deadlineMs, cause });
    }
    const cordon = takesNoTasks(state);
    if (this.#isNews('cordon', [cordon])) {
      this.#push({ type: 'cordon', isCordoned: cordon });
      if (cordon) this.#world.announce('cordon', this.#machine.node);
    }
    const role = workerRole(state);
    if (this.#isNews('role', Object.values(role))) this.#push({ type: 'role', role });
    const members = liveMembers(state.gossip);
    if (this.#isNews('members', members)) this.#reportPeers(members.filter(({ id }) => id !== this.#machine.id));
  }

  /** Tells the node about the worker's tasks, and about the queue. */
  report(): void {
    const { state } = this.worker;
    this.#machine.reportWorkload('tasks', { health: this.health, inFlight: countUnsettledTasks(state) });
    const { queue, survey, role } = state;
    if (!this.#isNews('queue', [queue.lastPollStartMs, queue.entries.length, survey.result, role])) return;
    const openTasks = openTasksIn(summarizeWorker(state));
    this.#machine.deliver({ type: 'usage', cpuPercent: null, gpuPercent: null, openTasks });
  }

  onWorkerEffect(effect: WorkerEffect): void {
    const machine = this.#machine;
    if (effect.type === 'publish') {
      const { tasks } = summarizeWorker(this.worker.state);
      machine.after(0, () => machine.deliver({ ...effect, tasks }));
    } else if (effect.type === 'health') {
      this.#isWorkerHealthy = effect.health === 'healthy';
      this.#evaluateHealth();
    } else if (effect.type === 'stopped') this.health = 'stopped';
  }

  onListing(hasSucceeded: boolean): void {
    this.#listFailures = hasSucceeded ? 0 : this.#listFailures + 1;
    this.#evaluateHealth();
  }

  #evaluateHealth(): void {
    if (this.health === 'stopped') return;
    if (this.#listFailures >= MAX_LIST_FAILURES || !this.#isWorkerHealthy) this.health = 'unhealthy';
    else if (this.#listFailures === 0) this.health = 'healthy';
  }

  #reportPeers(peers: readonly Member[]): void {
    this.#push({ type: 'peers', peers: peers.map((peer) => toPeerView(peer, this.#machine.controller)) });
    const newestTaskAt = Math.max(this.#newestTaskAt, ...peers.map(({ meta }) => meta.newestTaskAt));
    if (newestTaskAt > this.#newestTaskAt) this.#push({ type: 'work-announced', at: newestTaskAt });
    this.#newestTaskAt = newestTaskAt;
  }

  #isNews(subject: string, facts: readonly unknown[]): boolean {
    const told = this.#told.get(subject);
    if (told?.length === facts.length && facts.every((fact, i) => fact === told[i])) return false;
    this.#told.set(subject, [...facts]);
    return true;
  }

  #push(event: WorkerEvent): void {
    this.#machine.after(0, () => this.worker.deliver(event));
  }
}
