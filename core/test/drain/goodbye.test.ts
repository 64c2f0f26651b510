import { describe, expect, it } from 'vitest';
import { nextDrainDeadlineMs, shortenDrain } from '../../drain/drain.ts';
import { drainMetrics } from '../../drain/steps.ts';
import { withDeregistrationDelay } from '../../spec/spec.ts';
import { monoMs, wallMs } from '../../time.ts';
import { at, EPOCH_MS, policyOf } from '../fixtures.ts';
import { Played, startOf } from './played.ts';

const startWith = (noticeMs: number | null, deregistrationDelayMs: number | null) =>
  startOf(noticeMs, { policy: policyOf({ deregistrationDelayMs }) });

/** Returns when the step `stop` begins, with connections that never end. The drain wakes only at its own deadlines. */
function signalMs(played: Played, fromMs: number): number {
  let now = monoMs(fromMs);
  while (played.at(now, { targetsLeft: 0, inFlightAtMs: now }).stop === null)
    now = nextDrainDeadlineMs(played.drain, { nowMs: now });
  return now;
}

describe('the stop signal for a server with open connections', () => {
  it.each([
    ['10 s before the cut', 120_000, 40_000, 2_000, 32_000],
    ['10 s before the cut without a notice', null, 40_000, 200_000, 230_000],
    ['10 s before a later cut', 120_000, 60_000, 2_000, 52_000],
    ['after keep-serving, although the cut is near', 120_000, 30_000, 2_000, 27_000],
    ['in time for the stop timeout if the cut is later', 120_000, 115_000, 2_000, 83_000],
    ['in time for the stop timeout after a late deregistration', 120_000, 40_000, 68_000, 83_000],
    ['in time for the stop timeout if the cut is unknown', 120_000, null, 2_000, 83_000],
  ])('comes %s', (_, noticeMs, delayMs, deregisteredMs, expectedMs) => {
    expect(signalMs(new Played(startWith(noticeMs, delayMs)), deregisteredMs)).toBe(expectedMs);
  });

  it('leaves a quarter of a short delay', () => {
    const policy = policyOf({ deregistrationDelayMs: 8_000, keepServingMs: 2_500 });
    expect(signalMs(new Played(startOf(120_000, { policy })), 0)).toBe(6_000);
  });

  it('keeps its time if a notice arrives during the drain, and does not count as a timeout', () => {
    const played = new Played(startWith(null, 40_000));
    played.at(0, { targetsLeft: 0 });
    const notice = { ...startWith(120_000, 40_000), deadlineMs: wallMs(EPOCH_MS + 130_000) };
    played.drain = shortenDrain(played.drain, notice, at(10_000));
    expect(signalMs(played, 10_000)).toBe(30_000);
    expect(played.drain.drainSteps.steps['wait-in-flight']).toMatchObject({ budgetMs: 5_000 });
    expect(drainMetrics(played.drain.drainSteps).cut).toBe(false);
  });

  it.each([
    ['connections', null, false],
    ['requests', 3, true],
  ])('follows a request of 55 s in a planned drain, and open %s make a timeout: %s, %s', (_, lastInFlight, cut) => {
    const played = new Played(startWith(null, 115_000));
    played.facts = { ...played.facts, lastInFlight };
    // The load balancer can send the request 25 s after the deregistration.
    expect(signalMs(played, 0)).toBeGreaterThan(25_000 + 55_000);
    played.at(84_000, { workloadsRunning: false });
    expect(drainMetrics(played.drain.drainSteps).cut).toBe(cut);
  });

  it('is not hurried on a node without targets', () => {
    const played = new Played(startWith(120_000, 40_000));
    played.facts = { ...played.facts, hasTargets: false };
    expect(signalMs(played, 0)).toBe(83_000);
  });
});

it("adds a node's delay to a spec, unless that has its own", () => {
  const delayOf = (spec: object) => JSON.parse(withDeregistrationDelay(JSON.stringify(spec), 40_000)).policy;
  expect(delayOf({})).toEqual({ deregistrationDelayMs: 40_000 });
  expect(delayOf({ policy: { drainMs: 1, deregistrationDelayMs: 2 } })).toEqual({
    drainMs: 1,
    deregistrationDelayMs: 2,
  });
  expect([withDeregistrationDelay('{}', null), withDeregistrationDelay('{', 1)]).toEqual(['{}', '{']);
});
