import type { FixedResponseActionConfig } from '@aws-sdk/client-elastic-load-balancing-v2';
import type { Traffic } from './traffic.ts';

/** A target that can receive requests. */
export interface Candidate {
  /** `<target id>:<port>`, the target's name in counters. */
  readonly key: string;
  /** Null when the address belongs to no instance. */
  readonly instanceId: string | null;
  readonly host: string;
  readonly port: number;
}

/** Lists the targets of a target group. The load balancer calls it for every request. */
export interface CandidateSource {
  candidates(): readonly Candidate[];
  algorithm(): 'round_robin' | 'least_outstanding_requests';
}

/** The result of routing a request. */
export type Destination =
  | {
      readonly kind: 'targets';
      readonly source: CandidateSource;
      /** Counts the request by minute. */
      readonly traffic: Traffic;
    }
  /** The load balancer responds itself. */
  | { readonly kind: 'fixed'; readonly response: FixedResponseActionConfig | undefined };

/** Selects the next target. Counts turns and requests in flight, without I/O. */
export class Pool {
  readonly #inFlight = new Map<string, number>();
  readonly #turns = new WeakMap<CandidateSource, number>();

  inFlight(key: string): number {
    return this.#inFlight.get(key) ?? 0;
  }

  begin(key: string): void {
    this.#inFlight.set(key, this.inFlight(key) + 1);
  }

  end(key: string): void {
    const left = this.inFlight(key) - 1;
    if (left > 0) this.#inFlight.set(key, left);
    else this.#inFlight.delete(key);
  }

  /**
   * Null when there is no candidate. With the least-outstanding-requests algorithm, candidates with equal counts take
   * turns.
   */
  pick(source: CandidateSource): Candidate | null {
    const candidates = source.candidates();
    const size = candidates.length;
    if (size === 0) return null;
    const turn = ((this.#turns.get(source) ?? 0) + 1) % size;
    this.#turns.set(source, turn);
    let chosen = candidates[turn] ?? null;
    if (source.algorithm() === 'round_robin' || chosen === null) return chosen;
    for (let step = 1; step < size; step++) {
      const other = candidates[(turn + step) % size];
      if (other !== undefined && this.inFlight(other.key) < this.inFlight(chosen.key)) chosen = other;
    }
    return chosen;
  }
}
