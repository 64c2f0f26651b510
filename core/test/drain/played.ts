/** Shared code for the tests of the drain. */
import { expect } from 'vitest';
import {
  type Drain,
  type DrainActions,
  type DrainFacts,
  type DrainStart,
  nextDrainDeadlineMs,
  startDrain,
  stepDrain,
} from '../../drain/drain.ts';
import type { DrainStep } from '../../drain/steps.ts';
import { monoMs, wallMs } from '../../time.ts';
import { at, EPOCH_MS, policyOf, slotLaunchOf } from '../fixtures.ts';

export const startOf = (noticeMs: number | null, change: Partial<DrainStart> = {}): DrainStart => ({
  instanceId: 'i-1',
  slotLaunch: slotLaunchOf(3, 17),
  cause: noticeMs === null ? 'stop' : 'interruption',
  detectedMs: wallMs(EPOCH_MS),
  deadlineMs: noticeMs === null ? null : wallMs(EPOCH_MS + noticeMs),
  policy: policyOf(),
  stopTimeoutMs: 30_000,
  ...change,
});

export const FACTS: DrainFacts = {
  peersNotified: true,
  replacement: 'pending',
  replacementId: null,
  targetsLeft: 1,
  hasTargets: true,
  inFlight: 3,
  inFlightAtMs: monoMs(0),
  lastInFlight: 3,
  workloadsRunning: true,
  reportWritten: false,
};

/** Only the workload still has to stop. */
export const idleAt = (ms: number): Partial<DrainFacts> => ({ targetsLeft: 0, inFlight: 0, inFlightAtMs: monoMs(ms) });

/** Runs the steps of a drain at the given times with the given facts. */
export class Played {
  drain: Drain;
  actions: DrainActions = { deregister: 'none', stop: null, done: false };
  facts: DrainFacts = FACTS;

  constructor(start: DrainStart) {
    this.drain = startDrain(start, at(0));
  }

  get uploadsLog(): boolean {
    const { startedMs, outcome } = this.drain.drainSteps.steps['upload-log'];
    return startedMs !== null && outcome === null;
  }

  at(ms: number, change: Partial<DrainFacts> = {}): DrainActions {
    this.facts = { ...this.facts, ...change };
    const result = stepDrain(this.drain, this.facts, at(ms));
    this.drain = result.drain;
    this.actions = result.actions;
    return this.actions;
  }

  outcome(step: DrainStep): string | null {
    return this.drain.drainSteps.steps[step].outcome;
  }

  /** Wakes the drain at its own deadlines with constant facts, and returns when it was done. */
  untilDone(fromMs: number): number {
    let now = fromMs;
    for (let i = 0; i < 1_000; i++) {
      if (this.at(now).done) return now;
      const next = nextDrainDeadlineMs(this.drain, { nowMs: monoMs(now) });
      expect(next).toBeGreaterThan(now);
      now = next;
    }
    throw new Error('The drain named 1,000 deadlines and was not done.');
  }
}
