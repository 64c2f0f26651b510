/**
 * What an outage of S3 may do to running programs. These checks look at the programs, the leases in S3, and the faults of
 * the world, and not at what nodes believe.
 */
import { isDeepStrictEqual } from 'node:util';
import { MINUTE_MS } from '@synkti/core/units';
import type { Machine } from '../world/machine.ts';
import { CLEAR_WEATHER } from '../world/network.ts';
import type { Program } from '../world/program.ts';
import type { World } from '../world/world.ts';
import { Violation } from './violation.ts';

const INTERVAL_S = 2;
/** These are the figures of the manual. */
const SHORT_OUTAGE_MS = 10 * MINUTE_MS;
const MAX_WAIT_MS = 11 * MINUTE_MS;
const DEFAULT_LEASE_MS = MINUTE_MS;
/** Outages count as one if they are this close, and other faults count as part of one. */
const NEARBY_MS = 3 * MINUTE_MS;
const TOLERANCE_MS = 3 * INTERVAL_S * 1_000;

/** The times leave out those in which the machine was suspended. */
interface History {
  /** When the lease was first seen to name the program, or null if it never has. */
  heldMs: number | null;
  /** How long the program has existed beside a later holder of its lease, while EC2 answered and in all. */
  overlapMs: number;
  totalOverlapMs: number;
}

export class OutageChecks {
  /** How often programs have outlasted their leases. */
  waits = 0;
  readonly #world: World;
  readonly #histories = new WeakMap<Program, History>();
  /** The latest outage that hit all nodes. */
  #outage = { fromMs: Number.NEGATIVE_INFINITY, untilMs: Number.NEGATIVE_INFINITY };
  /** The last time at which another fault could keep a node from renewing a lease, or from confirming an outage. */
  #troubleMs = Number.NEGATIVE_INFINITY;
  #seconds = 0;

  constructor(world: World) {
    this.#world = world;
  }

  get troubleMs(): number {
    return this.#troubleMs;
  }

  everySecond(): void {
    const { setup, cloud, queue, machines } = this.#world;
    if (setup.maxTasks === 0) return;
    const { nowMs } = queue;
    if (cloud.outages.has('s3')) {
      this.#outage = { fromMs: nowMs - this.#outage.untilMs > NEARBY_MS ? nowMs : this.#outage.fromMs, untilMs: nowMs };
    }
    if (this.#hasOtherFault()) this.#troubleMs = nowMs;
    if (++this.#seconds % INTERVAL_S !== 0) return;
    for (const machine of machines.filter(({ isResponsive }) => isResponsive)) {
      for (const program of machine.bridge?.worker.programs.running() ?? []) this.#observe(machine, program);
    }
  }

  #hasOtherFault(): boolean {
    const { cloud, cutOff, weather, network, live } = this.#world;
    const isImpaired = (machine: Machine): boolean =>
      !machine.isResponsive ||
      Math.abs(machine.skewMs) > MINUTE_MS ||
      // A worker that has exited confirms nothing. A real one is part of the agent, and cannot exit alone.
      machine.defectOf('tasks') === 'exits' ||
      live.some((other) => other.machine !== null && !network.reachable(machine.host, other.machine.host));
    return (
      cutOff.size > 0 ||
      cloud.outages.has('ec2') ||
      !isDeepStrictEqual(weather, CLEAR_WEATHER) ||
      live.some(({ machine }) => machine !== null && isImpaired(machine))
    );
  }

  #observe({ node }: Machine, program: Program): void {
    const { tasks, setup, cloud, queue } = this.#world;
    const { spec, fencingToken } = program;
    const history = this.#histories.get(program) ?? {
      heldMs: null,
      overlapMs: 0,
      totalOverlapMs: 0,
    };
    this.#histories.set(program, history);
    const stepMs = INTERVAL_S * 1_000;
    const { lease } = tasks.all.get(spec.id) ?? {};
    if (lease?.state !== 'held' || lease.run !== spec.run) return;
    if (lease.holder === node.id && lease.fencingToken === fencingToken) history.heldMs ??= queue.nowMs;
    if (history.heldMs === null || lease.fencingToken <= fencingToken) return;
    // Without EC2, a node cannot learn of a new one that gossip does not reach.
    if (!cloud.outages.has('ec2')) history.overlapMs += stepMs;
    history.totalOverlapMs += stepMs;
    const stopMs = spec.stopTimeoutMs + TOLERANCE_MS;
    const isTooLong =
      history.overlapMs > Math.max(setup.leaseMs, DEFAULT_LEASE_MS) + stopMs ||
      history.totalOverlapMs > MAX_WAIT_MS + setup.leaseMs + stopMs;
    if (isTooLong) throw new Violation('Safety', `${spec.id} keeps running on ${node.name} beside its next execution`);
  }

  /** A node stops a program. A short outage alone must never be the reason. */
  onStop(instanceId: string, program: Program): void {
    const { nodes, tasks, queue } = this.#world;
    const { machine, name } = nodes.get(instanceId) ?? {};
    const { fromMs, untilMs } = this.#outage;
    const isShort = queue.nowMs - untilMs < NEARBY_MS && untilMs - fromMs <= SHORT_OUTAGE_MS;
    const heldMs = this.#histories.get(program)?.heldMs ?? null;
    if (!isShort || this.#troubleMs > fromMs - NEARBY_MS || heldMs === null) return;
    const { spec, lease } = tasks.all.get(program.spec.id) ?? {};
    // The manual does not promise that to a task that was just moving to this node.
    const previous = lease?.attempts.find(({ fencingToken }) => fencingToken === program.fencingToken - 1);
    if (previous?.end === 'handed-off' && heldMs >= fromMs - INTERVAL_S * 1_000 && heldMs <= fromMs + TOLERANCE_MS)
      return;
    const isWanted = spec?.run === program.spec.run && lease?.state !== 'canceled';
    if (isWanted && machine?.isLeaving === false && machine.stopRequestedMs === null)
      throw new Violation('No harm', `a short outage of S3 ends ${program.spec.id} on ${name}`);
  }
}
