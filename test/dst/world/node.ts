import { chargedMs } from '../../../core/billing.js';
import type { SlotLaunch } from '../../../core/slots/slot-generation.js';
import { HOUR_MS } from '../../../core/units.js';
import type { Instance, InstanceRecord } from '../../../tools/emulator/ec2/model/types.js';
import type { Machine } from './machine.js';
import { priceOf, sizeOf } from './setup.js';

/** The life of an instance, which the world remembers after EC2 has forgotten it. All times are virtual. */
export class Node {
  readonly id: string;
  readonly slotLaunch: SlotLaunch;
  readonly launchedMs: number;
  /** An instance ID, `deployment`, `function`, `reconciler`, or `operator`. */
  readonly launchedBy: string;
  readonly vCpus: number;
  /** Null until the instance runs, and for good if it cannot boot. */
  machine: Machine | null = null;
  runningMs: number | null = null;
  /** When the machine failed without EC2 noticing. */
  failedMs: number | null = null;
  endedMs: number | null = null;
  /** The first and the last second in which it served. */
  firstServedMs: number | null = null;
  lastServedMs: number | null = null;
  /** The last second in which it was staying. */
  lastStayedMs: number;
  /** Why it drained, in the words of its log. */
  cause: string | null = null;
  hasRunTask = false;
  /** True once a deployment has outdated it, or an operator has avoided its zone. */
  wasUnwanted = false;
  /** True if its optional replacement was launched while none of its tasks counted as long. */
  seemedFree = false;
  readonly #instance: Instance;

  constructor(instance: Instance, slotLaunch: SlotLaunch, nowMs: number, by: string) {
    this.launchedBy = by;
    this.#instance = instance;
    this.id = instance.instanceId;
    this.slotLaunch = slotLaunch;
    this.launchedMs = nowMs;
    this.lastStayedMs = nowMs;
    this.vCpus = sizeOf(instance.record.instanceType).vCpus;
  }

  get record(): InstanceRecord {
    return this.#instance.record;
  }

  get slot(): number {
    return this.slotLaunch.slot;
  }

  /** `0.2b` is generation 2 of slot 0, in zone b. */
  get name(): string {
    return `${this.slot}.${this.slotLaunch.generation}${this.record.zone.at(-1)}`;
  }

  /** True unless the node drains, has failed, or has been chosen for an interruption. */
  get isStaying(): boolean {
    return this.failedMs === null && this.record.interruption === null && this.machine?.isLeaving !== true;
  }

  /** What EC2 charges for the instance, in dollars. */
  costUntil(nowMs: number): number {
    const { instanceType, lifecycle, interruption } = this.record;
    const runningMs = (this.endedMs ?? nowMs) - (this.runningMs ?? Number.POSITIVE_INFINITY);
    const life = { runningMs, spot: lifecycle === 'spot', interruptedByAws: interruption !== null };
    return (priceOf(instanceType, lifecycle) * chargedMs(life)) / HOUR_MS;
  }
}
