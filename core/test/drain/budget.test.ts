import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { planDrain } from '../../drain/plan.ts';
import { policyOf } from '../fixtures.ts';

const GRACE_MS = 30_000;
const AT_ONCE = { registeredUntil: 0, keepServingMs: 0, inFlightUntil: 0, stoppedBy: 0, logUploadedBy: 0 };

describe('planDrain', () => {
  it('uses the defaults with a notice of 120 s', () => {
    expect(planDrain(120_000, policyOf(), GRACE_MS)).toEqual({
      registeredUntil: 68_000,
      keepServingMs: 25_000,
      inFlightUntil: 83_000,
      stoppedBy: 113_000,
      logUploadedBy: 118_000,
    });
  });

  it('shortens every step when only 20 s are left', () => {
    expect(planDrain(20_000, policyOf(), GRACE_MS)).toEqual({
      registeredUntil: 8_000,
      keepServingMs: 8_000,
      inFlightUntil: 12_000,
      stoppedBy: 17_000,
      logUploadedBy: 19_000,
    });
  });

  it('makes all steps due immediately when no time is left', () => {
    expect(planDrain(0, policyOf(), GRACE_MS)).toEqual(AT_ONCE);
    expect(planDrain(-30_000, policyOf(), GRACE_MS)).toEqual(AT_ONCE);
  });

  it('gives requests in flight the time that a short stop timeout leaves', () => {
    const [short, long] = [1_000, 30_000].map((grace) => planDrain(120_000, policyOf(), grace));
    expect((short?.inFlightUntil ?? 0) - (long?.inFlightUntil ?? 0)).toBe(29_000);
    expect(short?.stoppedBy).toBe(long?.stoppedBy);
  });

  it('uses the full keep-serving time of the policy if the notice allows it', () => {
    expect(planDrain(120_000, policyOf({ keepServingMs: 40_000 }), GRACE_MS).keepServingMs).toBe(40_000);
    expect(planDrain(120_000, policyOf({ keepServingMs: 0 }), GRACE_MS).keepServingMs).toBe(0);
  });

  it('keeps the order of the steps and the deadline for any remaining time', () => {
    const left = fc.integer({ min: -1_000_000, max: 86_400_000 });
    const ms = fc.integer({ min: 0, max: 86_400_000 });
    fc.assert(
      fc.property(left, ms, ms, (remaining, keepServingMs, grace) => {
        const plan = planDrain(remaining, policyOf({ keepServingMs }), grace);
        const moments = [0, plan.keepServingMs, plan.inFlightUntil, plan.stoppedBy, plan.logUploadedBy];
        expect(moments).toEqual([...moments].sort((a, b) => a - b));
        expect([...moments, plan.registeredUntil].every(Number.isInteger)).toBe(true);
        expect(plan.registeredUntil).toBeGreaterThanOrEqual(0);
        expect(plan.registeredUntil).toBeLessThanOrEqual(plan.inFlightUntil);
        expect(plan.logUploadedBy).toBeLessThanOrEqual(Math.max(0, remaining));
        expect(plan.keepServingMs).toBeLessThanOrEqual(keepServingMs);
        // A workload gets the stop timeout that it needs, up to a quarter of the notice.
        const share = Math.min(grace, 0.25 * Math.max(0, remaining));
        expect(plan.stoppedBy - plan.inFlightUntil).toBeGreaterThanOrEqual(Math.floor(share) - 1);
      }),
    );
  });

  it('never shortens a step when the notice is longer', () => {
    fc.assert(
      fc.property(fc.nat(600_000), fc.nat(600_000), fc.nat(100_000), (a, b, grace) => {
        const [less, more] = [Math.min(a, b), Math.max(a, b)].map((ms) => planDrain(ms, policyOf(), grace));
        for (const key of Object.keys(AT_ONCE) as (keyof typeof AT_ONCE)[]) {
          expect(more?.[key]).toBeGreaterThanOrEqual(less?.[key] ?? 0);
        }
      }),
    );
  });
});
