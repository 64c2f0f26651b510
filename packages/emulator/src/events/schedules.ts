import { setTimeout as sleep } from 'node:timers/promises';
import type { Run } from '../run.ts';
import type { EventBus, Rule } from './bus.ts';
import type { Deliverer } from './deliverer.ts';
import { parseSchedule } from './schedule.ts';

/** `setTimeout` supports at most 24 days. */
const MAX_SLEEP_MS = 3_600_000;

/** Triggers the rules with a schedule. */
export class Schedules {
  readonly #run: Run;
  readonly #bus: EventBus;
  readonly #deliverer: Deliverer;
  /** The rules that are followed, each with the controller that stops it. */
  readonly #followed = new Map<Rule, AbortController>();
  #closed = false;

  constructor(run: Run, bus: EventBus, deliverer: Deliverer) {
    this.#run = run;
    this.#bus = bus;
    this.#deliverer = deliverer;
  }

  /** Call it after every change of a rule. A changed rule is a new object. */
  sync(): void {
    if (this.#closed) return;
    const wanted = new Set(this.#bus.rules().filter((rule) => rule.State === 'ENABLED'));
    for (const [rule, stop] of this.#followed) {
      if (wanted.has(rule)) continue;
      stop.abort();
      this.#followed.delete(rule);
    }
    for (const rule of wanted) {
      if (rule.ScheduleExpression === undefined || this.#followed.has(rule)) continue;
      const stop = new AbortController();
      this.#followed.set(rule, stop);
      // A pause ends with an error when the rule stops.
      this.#follow(rule, rule.ScheduleExpression, stop.signal).catch(() => {});
    }
  }

  close(): void {
    this.#closed = true;
    for (const stop of this.#followed.values()) stop.abort();
  }

  async #follow(rule: Rule, expression: string, signal: AbortSignal): Promise<void> {
    const { clock, timeScale, report } = this.#run;
    const nextAfter = parseSchedule(expression);
    // The rule's own clock follows the time scale.
    let nowMs: number = clock.wall();
    for (let next = nextAfter(nowMs); Number.isFinite(next); next = nextAfter(nowMs)) {
      for (let leftMs = (next - nowMs) * timeScale; leftMs > 0; leftMs -= MAX_SLEEP_MS) {
        await sleep(Math.ceil(Math.min(leftMs, MAX_SLEEP_MS)), undefined, { signal });
      }
      nowMs = next;
      const event = this.#bus.newEvent(clock.wall(), 'aws.events', 'Scheduled Event', [this.#bus.arnOf(rule.Name)], {});
      report({ type: 'bus', event });
      for (const delivery of this.#bus.deliveriesOf(rule, event)) this.#deliverer.deliver(delivery);
    }
  }
}
