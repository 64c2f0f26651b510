import { runs } from '@synkti/testing/campaign';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import {
  type Drain,
  type DrainActions,
  type DrainFacts,
  shortenDrain,
  startDrain,
  stepDrain,
} from '../../drain/drain.ts';
import { DRAIN_STEPS, type DrainStep } from '../../drain/steps.ts';
import { monoMs, wallMs } from '../../time.ts';
import { at, EPOCH_MS } from '../fixtures.ts';
import { idleAt, Played, startOf } from './played.ts';

describe('a drain with random facts', () => {
  const anyFacts = fc.record({
    peersNotified: fc.boolean(),
    replacement: fc.constantFrom('not-needed' as const, 'pending' as const, 'asked' as const),
    replacementId: fc.constantFrom(null, 'i-2'),
    targetsLeft: fc.constantFrom(0, 0, 1, 2),
    hasTargets: fc.boolean(),
    inFlight: fc.constantFrom(null, 0, 1, 50),
    inFlightAgeMs: fc.constantFrom(0, 300, 100_000),
    lastInFlight: fc.constantFrom(null, 0, 1, 50),
    workloadsRunning: fc.boolean(),
    reportWritten: fc.boolean(),
  });
  const moments = fc.array(fc.tuple(fc.integer({ min: 1, max: 15_000 }), anyFacts), { minLength: 1, maxLength: 40 });

  const check = (
    noticeMs: number | null,
    isUrgent: readonly [number, number] | null,
    script: readonly (readonly [number, { readonly inFlightAgeMs: number } & Omit<DrainFacts, 'inFlightAtMs'>])[],
  ): void => {
    const start = startOf(noticeMs);
    let drain = startDrain(start, at(0));
    let now = 0;
    let wasDone = false;
    script.forEach(([stepMs, { inFlightAgeMs, ...facts }], i) => {
      now += stepMs;
      if (isUrgent !== null && isUrgent[0] === i) {
        drain = shortenDrain(
          drain,
          { ...start, cause: 'interruption', deadlineMs: wallMs(EPOCH_MS + now + isUrgent[1]) },
          at(now),
        );
      }
      const before = drain.drainSteps.steps;
      const inFlightAtMs = monoMs(Math.max(0, now - inFlightAgeMs));
      const result = stepDrain(drain, { ...facts, inFlightAtMs }, at(now));
      drain = result.drain;
      expectSound(before, drain, result.actions, now);
      if (wasDone) expect(result.actions.done).toBe(true);
      wasDone = result.actions.done;
    });
  };

  it('never stops workloads before the node is deregistered and has kept serving', () => {
    const notice = fc.constantFrom(null, 120_000, 60_000, 20_000, 5_000, 0);
    const isUrgent = fc.option(fc.tuple(fc.nat(20), fc.constantFrom(120_000, 20_000, 0, -1_000)));
    fc.assert(fc.property(notice, isUrgent, moments, check), { numRuns: runs(200, 1_000) });
  });

  function expectSound(before: Drain['drainSteps']['steps'], drain: Drain, actions: DrainActions, now: number): void {
    const { steps } = drain.drainSteps;
    const over = (step: DrainStep): boolean => steps[step].outcome !== null;
    const elapsed = now - drain.startedMs;
    for (const step of DRAIN_STEPS) {
      const { startedMs, endedMs, outcome } = steps[step];
      if (before[step].outcome !== null) expect(steps[step]).toEqual(before[step]);
      expect(endedMs === null).toBe(outcome === null);
      if (endedMs !== null) expect(endedMs).toBeGreaterThanOrEqual(startedMs ?? Number.POSITIVE_INFINITY);
    }
    expect(actions.deregister === 'none').toBe(over('deregister'));
    if (actions.stop !== null) {
      expect(over('deregister') && over('keep-serving') && over('wait-in-flight')).toBe(true);
      expect(over('stop')).toBe(false);
      expect(Number.isInteger(actions.stop) && actions.stop >= 0).toBe(true);
      if (drain.hasDeadline) expect(elapsed + actions.stop).toBeLessThanOrEqual(drain.plan.stoppedBy);
    }
    if (over('upload-log')) expect(actions.done && over('stop')).toBe(true);
    if (!drain.hasDeadline) {
      expect(steps.stop.outcome).not.toBe('out-of-time');
      return;
    }
    if (over('deregister') && elapsed >= drain.plan.inFlightUntil) {
      expect(over('keep-serving') && over('wait-in-flight')).toBe(true);
    }
    if (elapsed >= drain.plan.stoppedBy) expect(over('stop')).toBe(true);
    const words = steps['upload-log'];
    if (words.startedMs !== null && EPOCH_MS + now >= words.startedMs + (words.budgetMs ?? 0))
      expect(actions.done).toBe(true);
  }

  it('keeps serving for the configured time, unless the deadline is earlier', () => {
    fc.assert(
      fc.property(fc.constantFrom(null, 120_000, 60_000, 20_000), fc.nat(30_000), (noticeMs, deregisteredMs) => {
        const played = new Played(startOf(noticeMs));
        played.at(0);
        let stopAt: number | null = null;
        for (let ms = deregisteredMs; stopAt === null && ms < 400_000; ms += 250) {
          if (played.at(ms, idleAt(ms)).stop !== null) stopAt = ms;
          if (played.actions.done || played.outcome('stop') !== null) break;
        }
        const { keepServingMs, inFlightUntil } = played.drain.plan;
        const wanted = Math.min(deregisteredMs + keepServingMs, Math.max(deregisteredMs, inFlightUntil));
        if (stopAt !== null) expect(stopAt).toBeGreaterThanOrEqual(wanted);
        else expect(deregisteredMs).toBeGreaterThanOrEqual(played.drain.plan.stoppedBy);
      }),
    );
  });
});
