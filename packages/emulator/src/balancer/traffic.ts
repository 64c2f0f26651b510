import { trim } from '../trim.ts';
import { Histogram } from './histogram.ts';

/** The result of a request for the metrics of a load balancer. */
interface CountedRequest {
  /** False when no target was available. */
  readonly chosen: boolean;
  /** Status of the target's response; 0 when no headers arrived. */
  readonly targetStatus: number;
  /** Time between sending the request to the target and receiving the response headers. */
  readonly headMs: number;
  /** Status that the load balancer generated; 0 when the target responded. */
  readonly ownStatus: number;
}

/** Requests of one minute between a load balancer and a target group. */
export interface TrafficMinute {
  /** Minutes since 1970. */
  readonly minute: number;
  /** Requests for which a target was selected. */
  requests: number;
  /** Responses of targets, by the first digit of the status. */
  readonly targetAnswers: number[];
  /** Responses that the load balancer generated, by status. */
  readonly ownAnswers: Map<number, number>;
  /** Null when no target responded. */
  times: Histogram | null;
}

/** Retention of counters: three hours. */
export const KEPT_MINUTES = 180;

/** Counts requests by the minute in which they ended (wall clock). */
export class Traffic {
  readonly #minutes: TrafficMinute[] = [];

  count(wallMs: number, { chosen, targetStatus, headMs, ownStatus }: CountedRequest): void {
    const now = this.#at(Math.floor(wallMs / 60_000));
    if (chosen) now.requests++;
    if (targetStatus > 0) {
      const digit = Math.floor(targetStatus / 100) % 10;
      now.targetAnswers[digit] = (now.targetAnswers[digit] ?? 0) + 1;
      now.times ??= new Histogram();
      now.times.add(headMs);
    }
    if (ownStatus > 0) now.ownAnswers.set(ownStatus, (now.ownAnswers.get(ownStatus) ?? 0) + 1);
  }

  /** Minutes with requests, in order. */
  minutes(): readonly Readonly<TrafficMinute>[] {
    return this.#minutes;
  }

  #at(minute: number): TrafficMinute {
    const last = this.#minutes.at(-1);
    // After the clock was set back, requests count in the latest minute.
    if (last !== undefined && minute <= last.minute) return last;
    const fresh: TrafficMinute = { minute, requests: 0, targetAnswers: [], ownAnswers: new Map(), times: null };
    this.#minutes.push(fresh);
    while ((this.#minutes[0]?.minute ?? minute) <= minute - KEPT_MINUTES) this.#minutes.shift();
    return fresh;
  }
}

export interface TrafficSeries {
  readonly balancerArn: string;
  readonly groupArn: string;
  readonly traffic: Traffic;
}

/** With {@link KEPT_MINUTES} busy minutes each, these use at most 35 MiB. */
const MAX_SERIES = 64;

/** Traffic by load balancer and target group. Like metrics, it remains after both are deleted. */
export class TrafficBook {
  readonly #series = new Map<string, TrafficSeries>();

  /** Drops the oldest series when there are too many. */
  of(balancerArn: string, groupArn: string): Traffic {
    const key = `${balancerArn} ${groupArn}`;
    const known = this.#series.get(key);
    if (known !== undefined) return known.traffic;
    const traffic = new Traffic();
    this.#series.set(key, { balancerArn, groupArn, traffic });
    trim(this.#series, MAX_SERIES);
    return traffic;
  }

  all(): readonly TrafficSeries[] {
    return [...this.#series.values()];
  }
}
