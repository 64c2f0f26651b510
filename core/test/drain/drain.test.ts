import { describe, expect, it } from 'vitest';
import { type DrainFacts, nextDrainDeadlineMs, shortenDrain } from '../../drain/drain.ts';
import { beginStep, DRAIN_STEPS, endStep, startDrainSteps } from '../../drain/steps.ts';
import { monoMs, NEVER, wallMs } from '../../time.ts';
import { at, EPOCH_MS, policyOf, slotLaunchOf } from '../fixtures.ts';
import { idleAt, Played, startOf } from './played.ts';

describe('a drain with a full notice', () => {
  it('deregisters targets immediately if another node serves, and later in any case', () => {
    const played = new Played(startOf(120_000));
    expect(played.at(0)).toEqual({ deregister: 'served-elsewhere', stop: null, done: false });
    expect(played.at(67_999).deregister).toBe('served-elsewhere');
    expect(nextDrainDeadlineMs(played.drain, { nowMs: monoMs(0) })).toBe(68_000);
    expect(played.at(68_000).deregister).toBe('all');
  });

  it('keeps serving after the deregistration while the load balancer may send requests', () => {
    const played = new Played(startOf(120_000));
    played.at(1_000, { targetsLeft: 0, inFlight: 0, inFlightAtMs: monoMs(1_000) });
    expect(played.at(25_999, idleAt(25_999)).stop).toBeNull();
    expect(played.outcome('keep-serving')).toBeNull();
    expect(played.at(26_000, idleAt(26_000)).stop).toBe(113_000 - 26_000);
    expect(played.outcome('keep-serving')).toBe('done');
  });

  it('starts the keep-serving time at the deregistration', () => {
    const played = new Played(startOf(120_000));
    played.at(0);
    played.at(40_000, idleAt(40_000));
    expect(played.at(64_999, idleAt(64_999)).stop).toBeNull();
    expect(played.at(65_000, idleAt(65_000)).stop).not.toBeNull();
  });

  it('waits for requests in flight, and uses only reports from that step', () => {
    const played = new Played(startOf(120_000));
    played.at(0, { targetsLeft: 0, inFlight: 0, inFlightAtMs: monoMs(0) });
    expect(played.at(30_000).stop).toBeNull();
    expect(played.at(31_000, { inFlight: 2, inFlightAtMs: monoMs(31_000) }).stop).toBeNull();
    expect(played.at(50_000, idleAt(50_000)).stop).not.toBeNull();
    expect(played.outcome('wait-in-flight')).toBe('done');
  });

  it('stops waiting for requests when the budget is used', () => {
    const played = new Played(startOf(120_000));
    played.at(0, { targetsLeft: 0, inFlight: 9, inFlightAtMs: NEVER });
    played.at(25_000);
    expect(played.at(82_999).stop).toBeNull();
    expect(played.at(83_000).stop).toBe(30_000);
    expect(played.outcome('wait-in-flight')).toBe('out-of-time');
  });

  it('counts the requests in flight when the workloads ended as lost', () => {
    const cut = new Played(startOf(120_000));
    cut.at(0, { targetsLeft: 0, inFlight: 9, inFlightAtMs: NEVER, lastInFlight: 9 });
    cut.at(25_000);
    cut.at(83_000);
    expect(cut.drain.drainSteps.requestsLost).toBeNull();
    cut.at(90_000, { lastInFlight: 4 });
    cut.at(91_000, { workloadsRunning: false, inFlight: 0 });
    expect(cut.drain.drainSteps.requestsLost).toBe(4);
    cut.at(92_000, { lastInFlight: 7 });
    expect(cut.drain.drainSteps.requestsLost).toBe(4);
  });

  it('counts the requests of a workload that exceeds its stop timeout, and none if the number is unknown', () => {
    const hanging = new Played(startOf(120_000));
    hanging.at(0, { lastInFlight: 2 });
    hanging.at(113_000);
    expect(hanging.outcome('stop')).toBe('out-of-time');
    expect(hanging.drain.drainSteps.requestsLost).toBe(2);
    const silent = new Played(startOf(120_000));
    silent.at(0, { targetsLeft: 0, inFlight: null, inFlightAtMs: NEVER, lastInFlight: null });
    silent.at(25_000);
    silent.at(26_000, { workloadsRunning: false });
    expect(silent.outcome('stop')).toBe('done');
    expect(silent.drain.drainSteps.requestsLost).toBeNull();
  });

  it('skips the wait when the number of requests cannot be known', () => {
    const played = new Played(startOf(120_000));
    played.at(0, { targetsLeft: 0, inFlight: null, inFlightAtMs: NEVER });
    expect(played.at(25_000).stop).not.toBeNull();
    expect(played.outcome('wait-in-flight')).toBe('skipped');
  });

  it('uploads the final log after the workload stopped, and is then done', () => {
    const played = new Played(startOf(120_000));
    played.at(0, idleAt(0));
    played.at(25_000, idleAt(25_000));
    expect(played.at(27_000, { workloadsRunning: false })).toMatchObject({ stop: null, done: false });
    expect(played.uploadsLog).toBe(true);
    expect(played.at(27_500, { reportWritten: true })).toEqual({
      deregister: 'none',
      stop: null,
      done: true,
    });
  });

  it('reports the replacement, or none if it is not needed', () => {
    const asked = new Played(startOf(120_000));
    asked.at(500, { replacement: 'asked', replacementId: 'i-2' });
    expect(asked.drain.drainSteps).toMatchObject({ replacement: 'i-2' });
    expect(asked.drain.drainSteps.steps['request-replacement']).toMatchObject({
      outcome: 'done',
      endedMs: EPOCH_MS + 500,
    });
    const unneeded = new Played(startOf(null));
    unneeded.at(0, { replacement: 'not-needed' });
    expect(unneeded.outcome('request-replacement')).toBe('skipped');
  });

  it('skips keep-serving when the node has no targets', () => {
    const played = new Played(startOf(120_000));
    const actions = played.at(0, { hasTargets: false, targetsLeft: 0, inFlight: 0, inFlightAtMs: NEVER });
    expect(actions).toMatchObject({ deregister: 'none', stop: 113_000 });
    expect(played.outcome('deregister')).toBe('skipped');
    expect(played.outcome('keep-serving')).toBe('skipped');
  });

  it('only uploads the final log when nothing runs', () => {
    const played = new Played(startOf(120_000));
    expect(played.at(0, { hasTargets: false, targetsLeft: 0, workloadsRunning: false }).stop).toBeNull();
    expect(played.uploadsLog).toBe(true);
  });
});

describe('a drain with little or no time', () => {
  it('shortens the steps but keeps the stop timeout with 20 s left', () => {
    const played = new Played(startOf(20_000));
    played.at(0);
    played.at(500, { targetsLeft: 0, inFlightAtMs: NEVER });
    expect(played.at(8_499).stop).toBeNull();
    played.at(8_500);
    expect(played.outcome('keep-serving')).toBe('done');
    expect(played.at(12_000).stop).toBe(5_000);
  });

  it('skips all waits but uploads the final log with no time left', () => {
    for (const noticeMs of [0, -5_000]) {
      const played = new Played(startOf(noticeMs));
      expect(played.at(0)).toEqual({ deregister: 'all', stop: null, done: false });
      expect(played.uploadsLog).toBe(true);
      expect(played.outcome('stop')).toBe('out-of-time');
      expect(played.at(100, { reportWritten: true }).done).toBe(true);
    }
  });

  it('never stops a workload whose target is still registered', () => {
    const played = new Played(startOf(120_000));
    for (let ms = 0; ms <= 130_000; ms += 500) {
      const actions = played.at(ms);
      expect(actions.stop).toBeNull();
      expect(actions.deregister).not.toBe('none');
    }
    expect(played.actions.done).toBe(true);
  });
});

describe('a drain without a deadline', () => {
  it('waits for the deregistration, then starts its budgets', () => {
    const played = new Played(startOf(null, { policy: policyOf({ drainMs: 60_000 }) }));
    for (let ms = 0; ms < 300_000; ms += 10_000) expect(played.at(ms).stop).toBeNull();
    played.at(300_000, { targetsLeft: 0, inFlight: 1, inFlightAtMs: NEVER });
    expect(played.at(323_999).stop).toBeNull();
    played.at(324_000);
    expect(played.outcome('keep-serving')).toBe('done');
    expect(played.at(324_000, idleAt(324_000)).stop).toBeGreaterThan(0);
  });

  it('waits until the workload has stopped', () => {
    const played = new Played(startOf(null, { policy: policyOf({ drainMs: 10_000 }) }));
    played.at(0, { targetsLeft: 0, inFlight: 0, inFlightAtMs: NEVER });
    played.at(4_000);
    expect(played.at(500_000).stop).toBe(0);
    expect(played.outcome('stop')).toBeNull();
    played.at(500_001, { workloadsRunning: false });
    expect(played.outcome('stop')).toBe('done');
    expect(played.drain.drainSteps.steps['upload-log'].startedMs).toBe(EPOCH_MS + 500_001);
  });
});

describe('an interruption notice during a drain', () => {
  it('sets the deadline and shortens the budgets', () => {
    const start = startOf(null, { policy: policyOf({ drainMs: 600_000, keepServingMs: 300_000 }) });
    const played = new Played(start);
    played.at(0, { targetsLeft: 0, inFlight: 1, inFlightAtMs: NEVER });
    const deadlineMs = wallMs(EPOCH_MS + 30_000);
    played.drain = shortenDrain(played.drain, { ...start, cause: 'interruption', deadlineMs }, at(10_000));
    expect(played.drain.drainSteps).toMatchObject({ cause: 'interruption', deadlineMs });
    // At 10 s, 20 s are left: in flight until 22 s, stopped by 27 s.
    expect(played.at(21_999).stop).toBeNull();
    expect(played.at(22_000).stop).toBe(5_000);
    played.at(27_000);
    expect(played.outcome('stop')).toBe('out-of-time');
  });

  it('keeps the completed steps', () => {
    const start = startOf(120_000);
    const played = new Played(start);
    played.at(0, idleAt(0));
    played.at(25_000, idleAt(25_000));
    const before = played.drain.drainSteps.steps;
    played.drain = shortenDrain(
      played.drain,
      { ...start, cause: 'interruption', deadlineMs: wallMs(EPOCH_MS + 40_000) },
      at(26_000),
    );
    expect(played.drain.drainSteps.steps).toEqual(before);
    expect(played.at(26_000).stop).toBeLessThanOrEqual(14_000);
  });
});

describe('nextDrainDeadlineMs', () => {
  const frozen: readonly (readonly [string, Partial<DrainFacts>])[] = [
    ['nothing ever happens', {}],
    ['deregistered, requests that never end', { targetsLeft: 0, inFlightAtMs: NEVER }],
    ['deregistered, requests without a report', { targetsLeft: 0 }],
    ['deregistered, idle, a workload that never stops', { targetsLeft: 0, inFlight: 0, inFlightAtMs: NEVER }],
    ['nothing runs, the log is never uploaded', { targetsLeft: 0, workloadsRunning: false }],
  ];

  it.each(frozen)('returns deadlines that end the drain in time: %s', (_, facts) => {
    for (const noticeMs of [120_000, 20_000, 2_000, 0]) {
      const played = new Played(startOf(noticeMs));
      played.facts = { ...played.facts, ...facts };
      // The upload of the final log has at least 2 s.
      expect(played.untilDone(0)).toBeLessThanOrEqual(Math.max(played.drain.plan.logUploadedBy, 0) + 2_500);
    }
  });

  it('returns NEVER when the drain is done', () => {
    const played = new Played(startOf(0));
    const doneMs = played.untilDone(0);
    expect(nextDrainDeadlineMs(played.drain, { nowMs: monoMs(doneMs) })).toBe(NEVER);
  });
});

describe('the drain steps', () => {
  const opened = startDrainSteps('i-1', slotLaunchOf(3, 17), 'interruption', wallMs(EPOCH_MS), null);

  it('start empty', () => {
    expect(opened.id).toBe(`i-1-${EPOCH_MS}`);
    expect(Object.keys(opened.steps)).toEqual([...DRAIN_STEPS]);
    for (const step of DRAIN_STEPS) expect(opened.steps[step]).toMatchObject({ startedMs: null, outcome: null });
  });

  it('do not change after they have ended', () => {
    const begun = beginStep(opened, 'stop', wallMs(10), 5);
    const ended = endStep(begun, 'stop', wallMs(12), 'done');
    expect(ended.steps.stop).toEqual({ startedMs: 10, endedMs: 12, budgetMs: 5, outcome: 'done' });
    expect(endStep(ended, 'stop', wallMs(99), 'out-of-time')).toBe(ended);
  });

  it('have no duration when they end without a start', () => {
    expect(endStep(opened, 'stop', wallMs(12), 'skipped').steps.stop).toMatchObject({ startedMs: 12, endedMs: 12 });
  });

  it('are immutable', () => {
    endStep(beginStep(opened, 'stop', wallMs(10), null), 'stop', wallMs(11), 'done');
    expect(opened.steps.stop.startedMs).toBeNull();
  });

  it('can be serialized as JSON', () => {
    const drainSteps: unknown = JSON.parse(JSON.stringify(opened));
    expect(drainSteps).toEqual(opened);
  });
});
