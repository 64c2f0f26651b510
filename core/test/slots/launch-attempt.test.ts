import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { backoffMs, FIRST_PAUSE_MS, LONGEST_PAUSE_MS } from '../../backoff.ts';
import type { CloudErrorKind } from '../../cloud/calls.ts';
import { seededRng } from '../../rng.ts';
import { attemptCapacityType, compareSlotLaunches, decisiveError, nextAttempt } from '../../slots/launch.ts';

const attempt = fc.integer({ min: 0, max: 1_000_000 });
const fallback = fc.option(fc.integer({ min: 0, max: 1_000 }));

describe('capacityTypeOf', () => {
  it('returns spot for the first attempts, then on-demand, then spot again', () => {
    const capacityTypes = [0, 1, 2, 3, 4, 5].map((r) => attemptCapacityType(r, 2));
    expect(capacityTypes).toEqual(['spot', 'spot', 'on-demand', 'spot', 'spot', 'on-demand']);
  });

  it('returns only on-demand without spot attempts, and only spot without on-demand fallback', () => {
    fc.assert(
      fc.property(attempt, (r) => attemptCapacityType(r, 0) === 'on-demand' && attemptCapacityType(r, null) === 'spot'),
    );
  });

  it('returns on-demand once in any n + 1 consecutive attempts', () => {
    fc.assert(
      fc.property(attempt, fc.integer({ min: 0, max: 50 }), (from, n) => {
        const row = Array.from({ length: n + 1 }, (_, i) => attemptCapacityType(from + i, n));
        return row.filter((capacityType) => capacityType === 'on-demand').length === 1;
      }),
    );
  });
});

describe('nextAttempt', () => {
  it('returns the next attempt when capacity is insufficient', () => {
    fc.assert(fc.property(attempt, fallback, (r, n) => nextAttempt(r, n, 'capacity') === r + 1));
  });

  it('skips spot attempts after a spot quota error', () => {
    expect(nextAttempt(0, 2, 'quota')).toBe(2);
    expect(nextAttempt(1, 2, 'quota')).toBe(2);
    expect(nextAttempt(4, 2, 'quota')).toBe(5);
  });

  it('returns to spot after an on-demand quota error', () => {
    expect(nextAttempt(2, 2, 'quota')).toBe(3);
    expect(attemptCapacityType(nextAttempt(2, 2, 'quota'), 2)).toBe('spot');
  });

  it('always increases, and selects the nearest on-demand attempt after a spot quota error', () => {
    fc.assert(
      fc.property(attempt, fallback, fc.constantFrom('capacity' as const, 'quota' as const), (r, n, failedOf) => {
        const next = nextAttempt(r, n, failedOf);
        expect(next).toBeGreaterThan(r);
        if (failedOf === 'quota' && n !== null && attemptCapacityType(r, n) === 'spot') {
          expect(attemptCapacityType(next, n)).toBe('on-demand');
          expect(next - r).toBeLessThanOrEqual(n);
        }
      }),
    );
  });
});

describe('backoffMs', () => {
  it('doubles up to its limit, with half of it random', () => {
    fc.assert(
      fc.property(fc.integer({ min: 0, max: 10_000 }), fc.integer(), (attempt, seed) => {
        const full = Math.min(LONGEST_PAUSE_MS, FIRST_PAUSE_MS * 2 ** Math.min(attempt, 30));
        const pause = backoffMs(attempt, seededRng(seed));
        return Number.isInteger(pause) && pause >= full / 2 && pause <= full;
      }),
    );
  });

  it('spreads callers that fail at the same time', () => {
    const pauses = Array.from({ length: 50 }, (_, seed) => backoffMs(8, seededRng(seed)));
    expect(new Set(pauses).size).toBeGreaterThan(45);
  });
});

describe('comparePositions', () => {
  const slotLaunch = fc.record({ generation: fc.integer({ min: 1, max: 5 }), attempt: fc.integer({ min: 0, max: 5 }) });

  it('orders launches by generation first', () => {
    expect(compareSlotLaunches({ generation: 2, attempt: 0 }, { generation: 1, attempt: 99 })).toBeGreaterThan(0);
    expect(compareSlotLaunches({ generation: 1, attempt: 1 }, { generation: 1, attempt: 2 })).toBeLessThan(0);
  });

  it('defines a total order', () => {
    fc.assert(
      fc.property(slotLaunch, slotLaunch, slotLaunch, (a, b, c) => {
        expect(Math.sign(compareSlotLaunches(a, b))).toBe(-Math.sign(compareSlotLaunches(b, a)) + 0);
        if (compareSlotLaunches(a, b) <= 0 && compareSlotLaunches(b, c) <= 0)
          expect(compareSlotLaunches(a, c)).toBeLessThanOrEqual(0);
        if (compareSlotLaunches(a, b) === 0) expect(a).toEqual(b);
      }),
    );
  });
});

describe('worstOf', () => {
  const refused = (...codes: [CloudErrorKind, string][]) => ({
    instanceIds: [],
    errors: codes.map(([kind, code]) => ({ kind, code, message: '', instanceType: null, zone: null })),
  });
  const notOffered: [CloudErrorKind, string] = ['capacity', 'InvalidFleetConfiguration'];

  it('ignores types that a zone does not offer, so a missing permission never causes an on-demand launch', () => {
    const denied: [CloudErrorKind, string] = ['configuration', 'AuthFailure.ServiceLinkedRoleCreationNotPermitted'];
    expect(decisiveError(refused(notOffered, denied)).code).toBe(denied[1]);
    expect(decisiveError(refused(notOffered, ['quota', 'MaxSpotInstanceCountExceeded'])).kind).toBe('quota');
  });

  it('reports a denial beside capacity errors', () => {
    const denied: [CloudErrorKind, string] = ['configuration', 'UnauthorizedOperation'];
    expect(decisiveError(refused(['capacity', 'UnfulfillableCapacity'], denied)).code).toBe('UnauthorizedOperation');
  });

  const filler: [CloudErrorKind, string] = ['capacity', 'UnfulfillableCapacity'];
  it.each<[CloudErrorKind, string]>([
    ['throttle', 'RequestLimitExceeded'],
    ['quota', 'VcpuLimitExceeded'],
    ['configuration', 'PendingVerification'],
    notOffered,
  ])('reports the %s error %s beside UnfulfillableCapacity', (...real) => {
    expect(decisiveError(refused(filler, real, filler)).code).toBe(real[1]);
  });

  it('takes UnfulfillableCapacity for a shortage if the other errors only name pools that do not exist', () => {
    const errors = refused(notOffered, filler).errors.map((error, index) => ({ ...error, zone: `zone ${index}` }));
    expect(decisiveError({ instanceIds: [], errors }).code).toBe(filler[1]);
  });

  it('continues with the next attempt if no zone offers a type as spot capacity', () => {
    expect(decisiveError(refused(notOffered, notOffered)).kind).toBe('capacity');
  });
});
