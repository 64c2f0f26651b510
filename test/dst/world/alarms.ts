/**
 * The CloudWatch alarms of a cluster's deployments. Once a minute, the alarm `errors` follows the nodes that answer with
 * errors. The others fire when a story says so. If `errors` is the construct's alarm, only the nodes of the previous release
 * read its state, and the others read traffic.ts.
 */
import type { AlarmView } from '@synkti/core/cloud/calls';
import { sumOf } from '@synkti/core/sum';
import { wallMs } from '@synkti/core/time';
import { MINUTE_MS } from '@synkti/core/units';
import type { World } from './world.ts';

/** A time in which an alarm was firing. */
export interface Firing {
  readonly name: string;
  readonly fromMs: number;
  untilMs: number | null;
  /** How many calls have found it firing. */
  reads: number;
}

export class Alarms {
  readonly firings: Firing[] = [];
  /** The number of reasons for which each alarm fires. */
  readonly #causes = new Map<string, number>();
  readonly #world: World;
  /** Whether each of the last three minutes had errors. */
  #minutes: boolean[] = [];

  constructor(world: World) {
    this.#world = world;
    const { alarms, errorAlarms } = world.setup.deployment;
    if ([alarms, errorAlarms].flat().includes('errors')) world.queue.every(MINUTE_MS, () => this.#evaluateErrors());
  }

  /** Adds or removes a reason to fire. */
  change(name: string, by: 1 | -1): void {
    const causes = (this.#causes.get(name) ?? 0) + by;
    this.#causes.set(name, causes);
    const { nowMs } = this.#world.queue;
    const open = this.#open(name);
    if (causes > 0 === (open !== undefined)) return;
    if (open === undefined) this.firings.push({ name, fromMs: nowMs, untilMs: null, reads: 0 });
    else open.untilMs = nowMs;
    this.#world.note(`(the alarm ${name} ${causes > 0 ? 'fires' : 'clears'})`);
  }

  /** CloudWatch does not know the alarm `missing`. */
  describe(names: readonly string[]): AlarmView[] {
    return names
      .filter((name) => name !== 'missing')
      .map((name) => {
        const last = this.firings.findLast((firing) => firing.name === name);
        if (last?.untilMs === null) last.reads++;
        const sinceMs = wallMs(this.#world.epochMs + (last?.untilMs ?? last?.fromMs ?? 0));
        return { name, isFiring: last?.untilMs === null, sinceMs, reason: 'Threshold Crossed.' };
      });
  }

  #open(name: string): Firing | undefined {
    return this.firings.find((firing) => firing.name === name && firing.untilMs === null);
  }

  /** Like the construct's alarm, it fires at more than 5% in two of three minutes. */
  #evaluateErrors(): void {
    const serving = this.#world.machines.filter(({ isServing }) => isServing);
    const errors = sumOf(serving, (machine) => this.#world.traffic.failingShareOf(machine));
    const fires = (): boolean => this.#minutes.filter(Boolean).length >= 2;
    const wasFiring = fires();
    this.#minutes = [...this.#minutes.slice(-2), errors > 0.05 * serving.length];
    if (fires() !== wasFiring) this.change('errors', wasFiring ? -1 : 1);
  }
}
