/** The programs of a machine's services, and the agent's health checks of them. */
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import type { NodeEffect, WorkloadStatus } from '@synkti/core/node/port';
import { versionToPin } from '@synkti/core/node/release/own-pins';
import { pinKey } from '@synkti/core/release/pins';
import { randomBetween } from '@synkti/core/rng';
import type { WorkloadSpec } from '@synkti/core/spec/spec';
import { MINUTE_MS } from '@synkti/core/units';
import type { Machine } from './machine.ts';
import { targetGroupArn } from './setup.ts';
import type { World } from './world.ts';

/** The agent delays restarts more and more, so further exits change nothing. */
const MAX_EXITS = 8;

/** The requests in flight at each target of a workload other than `web`. */
const OTHER_IN_FLIGHT = 2;

/** A flaw shows after a program has run for this long. */
export const FLAW_MS = 5 * MINUTE_MS;
const RESTART_MS = 4_000;
/** A load balancer still sends requests for this long after a deregistration. */
const LATE_REQUEST_MS = 25_000;

const WEB_IMAGE = pinKey('image', 'web');

interface Program {
  health: WorkloadHealth;
  exits: number;
}

export class Services {
  restarts = 0;
  hasCut = false;
  /** The push of its tag that `web` runs. The boot script pulls the tag once. */
  image: string | null = null;
  /** When the last slow request of `web` ends. */
  #busyUntilMs = 0;
  /** The workloads that have been healthy on this machine. */
  readonly served = new Set<string>();
  readonly #programs = new Map<string, Program>();
  readonly #machine: Machine;
  readonly #world: World;

  constructor(world: World, machine: Machine) {
    this.#world = world;
    this.#machine = machine;
  }

  /** True if a process of the workload may be running. */
  runs(name: string): boolean {
    return this.#programs.has(name);
  }

  serves(name: string): boolean {
    return this.#programs.get(name)?.health === 'healthy';
  }

  /** True if the program has started, but has only exited since. */
  keepsExiting(name: string): boolean {
    return (this.#programs.get(name)?.exits ?? 0) > 0;
  }

  /** The requests of all workloads but `web`. They count toward the load of the cluster too. */
  get otherInFlight(): number {
    const isTarget = (name: string): boolean => this.#world.cloud.targetsIn(targetGroupArn(name)).has(this.#machine.id);
    const others = [...this.#programs.keys()].filter((name) => name !== 'web' && this.serves(name) && isTarget(name));
    return OTHER_IN_FLIGHT * others.length;
  }

  clear(): void {
    this.#programs.clear();
  }

  carryOut(effect: NodeEffect & { readonly name: string }): void {
    const { rng } = this.#world;
    const machine = this.#machine;
    const { name } = effect;
    if (effect.type === 'start-workload') {
      const program: Program = { health: 'starting', exits: 0 };
      this.#programs.set(name, program);
      if (name === 'web') this.image ??= this.#pull();
      if (machine.defectOf(name) === 'stalls') return;
      machine.after(randomBetween(rng, 300, 3_000), () => {
        program.health = 'healthy';
        if (this.#programs.get(name) === program) this.served.add(name);
        this.report();
      });
      this.#failLater(name, program);
    } else if (effect.type === 'stop-workload') {
      this.hasCut ||= name === 'web' && this.#world.queue.nowMs < this.#busyUntilMs;
      // A singleton stops slowly, so that a second one would overlap with it.
      machine.after(Math.min(effect.timeoutMs, randomBetween(rng, 10, name === 'solo' ? 15_000 : 400)), () => {
        this.#programs.delete(name);
        machine.reportWorkload(name, { health: 'stopped', inFlight: 0 });
      });
    } else if (effect.type === 'restart-workload') {
      this.restarts++;
      // The agent reports only the first run of a program as starting.
      const program = this.#programs.get(name);
      if (program?.health === 'starting' && machine.defectOf(name) === 'stalls') program.health = 'unhealthy';
      if (machine.illness === 'hung') machine.illness = null;
    } else if (effect.type === 'read-output') {
      machine.after(10, () => machine.deliver({ type: 'output', name, text: `defect: ${machine.defectOf(name)}\n` }));
    }
  }

  report(): void {
    for (const [name, program] of this.#programs) this.#machine.reportWorkload(name, this.#check(name, program));
  }

  #pull(): string {
    const { pushes, deleted } = this.#world.registry;
    const pinned = versionToPin(this.#machine.controller)?.pins?.[WEB_IMAGE];
    return pinned === undefined || deleted.has(pinned) ? `push-${pushes}` : pinned;
  }

  #failLater(name: string, program: Program): void {
    const machine = this.#machine;
    const flaw = flawIn(machine.workloads.find((workload) => workload.name === name));
    if (flaw !== 'dies' && flaw !== 'crashes') return;
    machine.after(FLAW_MS, () => {
      if (this.#programs.get(name) !== program) return;
      if (flaw === 'dies') machine.spoiled.set(name, 'exits');
      else {
        machine.illness ??= 'hung';
        machine.after(RESTART_MS, () => {
          if (machine.illness === 'hung') machine.illness = null;
          this.#failLater(name, program);
        });
      }
    });
  }

  #check(name: string, program: Program): WorkloadStatus {
    if (program.health !== 'healthy') return { health: program.health, inFlight: 0 };
    const machine = this.#machine;
    if (machine.defectOf(name) === 'exits') program.exits = Math.min(MAX_EXITS, program.exits + 1);
    const { exits } = program;
    const isWeb = name === 'web';
    const isTarget = isWeb ? machine.isTarget : this.#world.cloud.targetsIn(targetGroupArn(name)).has(machine.id);
    const { health, metric, requestMs } = this.#world.setup;
    const { nowMs } = this.#world.queue;
    if (isWeb && isTarget && requestMs !== undefined) this.#busyUntilMs = nowMs + LATE_REQUEST_MS + requestMs;
    const slowRequests = Number(isWeb && nowMs < this.#busyUntilMs);
    const inFlight = !isTarget ? slowRequests : isWeb ? this.#world.inFlightPerNode() : OTHER_IN_FLIGHT;
    const fails = exits > 0 || (isWeb && machine.isSick && health !== 'none');
    // Each request takes a second.
    return {
      health: fails ? 'unhealthy' : 'healthy',
      inFlight,
      exits,
      ...(isWeb && this.image !== null && { pins: { [WEB_IMAGE]: this.image } }),
      ...(fails && isWeb && health !== 'none' && { failedCheck: 'GET /health: status 503' }),
      ...(metric === 'requests' && { requestsPerSecond: inFlight }),
    };
  }
}

/**
 * - exits: the program exits at its start
 * - stalls: the program never becomes healthy
 * - pages: the agent's check passes, but the load balancer's does not
 */
export type Defect = 'exits' | 'stalls' | 'pages';

/** New nodes that match all given fields have the defect. With `boot`, they power off before their agent starts, and with `hangs`, they keep running without one. */
export interface Breakage {
  readonly zone?: string | undefined;
  readonly instanceType?: string | undefined;
  readonly templateDigest?: string | undefined;
  readonly defect: Defect | 'boot' | 'hangs';
}

export const defectIn = (workload: WorkloadSpec | undefined): Defect | undefined =>
  workload?.environment.DEFECT as Defect | undefined;

/**
 * What is wrong with a version that passes its trial:
 *
 * - errors: the program answers 30% of the requests with an error
 * - fails: it answers all of them with an error
 * - drops: it closes the connection of each request, so that the load balancer answers with 502
 * - dies: after five minutes on a node, it exits at every start there
 * - crashes: it is down for some seconds every five minutes
 */
export const FLAWS = ['errors', 'fails', 'drops', 'dies', 'crashes'] as const;

export const flawIn = (workload: WorkloadSpec | undefined): (typeof FLAWS)[number] | undefined =>
  FLAWS.find((flaw) => flaw === workload?.environment.FLAW);
