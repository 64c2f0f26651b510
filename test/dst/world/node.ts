import { chargedMs } from '@synkti/core/billing';
import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import { HOUR_MS, MINUTE_MS } from '@synkti/core/units';
import type { Instance, InstanceRecord } from '@synkti/emulator/test/internals';
import type { Machine } from './machine.ts';
import { priceOf, ROOT_VOLUMES, sizeOf } from './setup.ts';
import type { World } from './world.ts';

export const names = (nodes: readonly Node[]): string => nodes.map(({ name }) => name).join(' and ');

/** The life of an instance, which the world remembers after EC2 has forgotten it. All times are virtual. */
export class Node {
  readonly id: string;
  readonly slotLaunch: SlotLaunch;
  readonly launchedMs: number;
  /** An instance ID, `deployment`, `function`, `reconciler`, `turn` for an agent in its turn, `operator`, or `stranger`. */
  readonly launchedBy: string;
  readonly vCpus: number;
  /** Null until the instance runs, and for good if it cannot boot. */
  machine: Machine | null = null;
  runningMs: number | null = null;
  /** What it has printed to its console. */
  console = '';
  /** How long its boot script has yet to download. */
  downloadMs = 0;
  /** True if its boot script has had a long download, which extends its boot timeout. */
  hasDownloaded = false;
  /** When the machine failed without EC2 noticing. */
  failedMs: number | null = null;
  endedMs: number | null = null;
  /** The first and the last second in which it served. */
  firstServedMs: number | null = null;
  lastServedMs: number | null = null;
  /** The last second in which it was staying. */
  lastStayedMs: number;
  /** The first and the last second in which it was ill. */
  firstIllMs: number | null = null;
  lastIllMs: number | null = null;
  /** Since when its slot has been gone, or has had a newer node that serves. */
  dispensableMs: number | null = null;
  /** True once a fault or a command has chosen it. */
  wasHit = false;
  /** True while its task worker cannot reach S3, or its workloads cannot start or pass their checks, or it hangs. */
  isIll = false;
  /** True once it has served without a fault for long enough to say so in its tags. */
  hasBeenWell = false;
  /** When its tags first said that it serves. A Describe call can show that later. */
  taggedMs: number | null = null;
  /** Why it drained, in the words of its log. */
  cause: string | null = null;
  hasRunTask = false;
  /** The inputs of tasks on its disk, which outlast a restart of the agent. */
  readonly cachedFolders = new Set<string>();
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

  /** True if it comes from the plan that the agents' turns and the reconciler share. */
  get isPlanned(): boolean {
    return this.launchedBy === 'turn' || this.launchedBy === 'reconciler';
  }

  get record(): InstanceRecord {
    return this.#instance.record;
  }

  /** What its volume has beyond the usual one, without the 2% that a file system keeps for itself. */
  get diskGiB(): number {
    const [{ sizeGiB = 0, deviceName = '' } = {}] = this.record.volumes;
    const usual = ROOT_VOLUMES.find((volume) => volume.deviceName === deviceName) ?? ROOT_VOLUMES[0];
    return Math.max(0, Math.floor(((sizeGiB - usual.sizeGiB) * 100) / 102));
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

  /** Notes the truth about this node, once per second. */
  observe(world: World): void {
    const { machine, slot } = this;
    const { nowMs } = world.queue;
    const hasDefect = machine?.workloads.some(({ name }) => machine.defectOf(name) !== undefined);
    const isCutOff = world.setup.maxTasks > 0 && world.isCutOffFromS3(this.id);
    const fails =
      machine === null ? this.runningMs !== null : hasDefect || isCutOff || (world.setup.hasWeb && machine.isSick);
    this.isIll = fails || this.failedMs !== null;
    if (this.isIll) this.lastIllMs = nowMs;
    this.firstIllMs ??= this.lastIllMs;
    if (this.record.tags['synkti:state'] === 'serving') this.taggedMs ??= nowMs;
    this.hasBeenWell ||= this.lastIllMs === null && nowMs - (this.firstServedMs ?? nowMs) > MINUTE_MS;
    if (this.isStaying) this.lastStayedMs = nowMs;
    if (machine?.isServing) this.lastServedMs = nowMs;
    const isSuccessor = (other: Node): boolean =>
      other.slot === slot && other.launchedMs > this.launchedMs && other.machine?.isServing === true;
    const isDispensable = !world.slots.has(slot) || world.live.some(isSuccessor);
    this.dispensableMs = isDispensable ? (this.dispensableMs ?? nowMs) : null;
  }

  /** What EC2 charges for the instance, in dollars. */
  costUntil(nowMs: number): number {
    const { instanceType, lifecycle, interruption } = this.record;
    const runningMs = (this.endedMs ?? nowMs) - (this.runningMs ?? Number.POSITIVE_INFINITY);
    const life = { runningMs, spot: lifecycle === 'spot', interruptedByAws: interruption !== null };
    return (priceOf(instanceType, lifecycle) * chargedMs(life)) / HOUR_MS;
  }
}
