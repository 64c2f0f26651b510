import { after, type MonoMs } from '../time.ts';
import type { GossipConfig } from './config.ts';

/**
 * Dynamic suspicion (Lifeguard, DSN 2018, section IV-B; memberlist suspicion.go). A single accuser may be the faulty
 * node. So a suspicion starts with a long timeout, and each independent accuser shortens it:
 *
 *     timeout = max(min, max - (max - min) x log(confirmations + 1) / log(needed + 1))
 */
export class Suspicion {
  /** The suspected incarnation. */
  readonly incarnation: number;
  startMs: MonoMs;
  readonly minMs: number;
  readonly maxMs: number;
  /** Number of confirmations that reduce the timeout to `minMs`. */
  readonly needed: number;
  /** The members that suspect it, starting with the first. At most `needed` + 1. */
  readonly accusers: string[];

  constructor(config: GossipConfig, liveCount: number, incarnation: number, accuser: string, nowMs: MonoMs) {
    const scale = Math.max(1, Math.log10(Math.max(1, liveCount)));
    this.incarnation = incarnation;
    this.startMs = nowMs;
    this.minMs = Math.round(config.suspicionMult * scale * config.probeIntervalMs);
    this.maxMs = this.minMs * config.suspicionMaxMult;
    // The accuser and the accused cannot confirm. If too few other members exist, the shortest timeout applies.
    this.needed = liveCount - 2 < config.suspicionConfirmations ? 0 : config.suspicionConfirmations;
    this.accusers = [accuser];
  }

  /** The member counts as dead at this time. */
  get deadlineMs(): MonoMs {
    const { startMs, minMs, maxMs, needed, accusers } = this;
    const share = needed === 0 ? 1 : Math.log(accusers.length) / Math.log(needed + 1);
    return after(startMs, Math.max(minMs, Math.round(maxMs - (maxMs - minMs) * share)));
  }

  /** Adds an accuser. Returns false if it is already known or no more are needed. */
  confirm(accuser: string): boolean {
    if (this.accusers.length > this.needed || this.accusers.includes(accuser)) return false;
    this.accusers.push(accuser);
    return true;
  }
}
