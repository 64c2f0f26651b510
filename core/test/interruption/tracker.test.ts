import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { InterruptionNotice, Notice, Reading, Signal } from '../../interruption/signals.ts';
import {
  expire,
  type InterruptionChange,
  type InterruptionState,
  learn,
  NO_INTERRUPTION,
} from '../../interruption/tracker.ts';
import { wallMs } from '../../time.ts';
import { at, EPOCH_MS, policyOf } from '../fixtures.ts';

const notices = (...list: Notice[]): Reading => list;
const interruption = (deadlineMs: number, action: InterruptionNotice['action'] = 'terminate'): Notice => ({
  kind: 'interruption',
  action,
  deadlineMs: wallMs(EPOCH_MS + deadlineMs),
});
const rebalance = (timeMs: number): Notice => ({ kind: 'rebalance', id: `${EPOCH_MS + timeMs}` });
const maintenance = (id: string): Notice => ({ kind: 'maintenance', id });
const signalOf = (reading: Reading): Signal =>
  (typeof reading === 'string' ? null : reading[0]?.kind) ?? 'interruption';
const types = (changes: readonly InterruptionChange[]): string[] => changes.map((n) => n.type);

/** Polls at `[ms, reading]`, with all changes that they caused. */
function play(
  polls: readonly (readonly [number, Reading])[],
  policy = policyOf(),
): { state: InterruptionState; changes: InterruptionChange[] } {
  let state: InterruptionState = NO_INTERRUPTION;
  const changes: InterruptionChange[] = [];
  for (const [ms, reading] of polls) {
    const step = learn(state, signalOf(reading), reading, policy, at(ms));
    state = step.state;
    changes.push(...step.changes);
  }
  return { state, changes };
}

describe('interruption notices', () => {
  it('cause one change, even if every poll returns them', () => {
    const { state, changes } = play(Array.from({ length: 120 }, (_, s) => [s * 1_000, notices(interruption(120_000))]));
    expect(types(changes)).toEqual(['interrupted']);
    expect(state.interruption?.deadlineMs).toBe(EPOCH_MS + 120_000);
  });

  it('cause no change when IMDS removes and repeats them', () => {
    const seen = notices(interruption(120_000));
    expect(
      types(
        play([
          [0, seen],
          [1_000, []],
          [2_000, seen],
        ]).changes,
      ),
    ).toEqual(['interrupted']);
  });

  it('replace a later deadline, but not an earlier one', () => {
    const sooner = play([
      [0, notices(interruption(120_000))],
      [1_000, notices(interruption(60_000))],
    ]);
    expect(types(sooner.changes)).toEqual(['interrupted', 'interrupted']);
    expect(sooner.state.interruption?.deadlineMs).toBe(EPOCH_MS + 60_000);
    const later = play([
      [0, notices(interruption(60_000))],
      [1_000, notices(interruption(120_000))],
    ]);
    expect(types(later.changes)).toEqual(['interrupted']);
    expect(later.state.interruption?.deadlineMs).toBe(EPOCH_MS + 60_000);
  });

  it('use the current time for hibernation', () => {
    const seen = notices(interruption(120_000, 'hibernate'));
    const { state, changes } = play([
      [5_000, seen],
      [6_000, seen],
    ]);
    expect(types(changes)).toEqual(['interrupted']);
    expect(state.interruption?.deadlineMs).toBe(EPOCH_MS + 5_000);
  });

  it('are ignored when they belong to an earlier run of the instance', () => {
    const { state, changes } = play([[600_000, notices(interruption(500_000))]]);
    expect(changes).toEqual([]);
    expect(state.interruption).toBeNull();
  });

  it('are valid shortly after their deadline, because clocks differ', () => {
    expect(types(play([[600_000, notices(interruption(590_000))]]).changes)).toEqual(['interrupted']);
  });

  it('are valid after an outdated one', () => {
    expect(types(play([[600_000, notices(interruption(0), interruption(720_000))]]).changes)).toEqual(['interrupted']);
  });
});

describe('a notice that appears while the agent runs', () => {
  /** The notice appears between two polls at 599 s and 600 s of the node's clock. */
  const remainingS = (statedS: number): number => {
    const { state } = play([
      [599_000, []],
      [600_000, notices(interruption(600_000 + statedS * 1_000))],
    ]);
    return ((state.interruption?.deadlineMs ?? Number.NaN) - EPOCH_MS - 600_000) / 1_000;
  };

  it.each([
    ['is right', 120, 120],
    ['is 200 s fast', -80, 119],
    ['is a day fast', 120 - 86_400, 119],
    ['is 100 s fast', 20, 20],
    ['is 200 s slow', 320, 120],
    ['is right, and the notice leaves no time', -2, -2],
  ])('has at most two minutes if the clock %s', (_, statedS, expectedS) => {
    expect(remainingS(statedS)).toBe(expectedS);
  });

  it('gets no time for the polls without an answer', () => {
    const { state } = play([
      [500_000, []],
      [599_000, 'no answer'],
      [600_000, notices(interruption(400_000))],
    ]);
    expect(state.interruption?.deadlineMs).toBe(EPOCH_MS + 620_000);
  });

  it('is not inferred from the poll of another signal', () => {
    const { changes } = play([
      [599_000, notices(maintenance('e1'))],
      [600_000, notices(interruption(500_000))],
    ]);
    expect(types(changes)).toEqual(['at-risk']);
  });

  it('puts the node at risk for the whole time if it is a recommendation, whatever its time says', () => {
    const old = notices({ kind: 'rebalance', id: 'r', atMs: wallMs(EPOCH_MS - 3_600_000) });
    const policy = policyOf({ atRiskMs: 600_000 });
    const polled = learn(NO_INTERRUPTION, 'rebalance', [], policy, at(0)).state;
    expect(learn(polled, 'rebalance', old, policy, at(2_000)).state.risk?.untilMs).toBe(EPOCH_MS + 602_000);
    expect(learn(NO_INTERRUPTION, 'rebalance', old, policy, at(2_000)).changes).toEqual([]);
  });
});

describe('rebalance recommendations', () => {
  const seen = notices(rebalance(0));

  it.each(['standby', 'replace'] as const)('put the node at risk with the policy %s', (policy) => {
    const { state, changes } = play(
      [
        [1_000, seen],
        [2_000, seen],
      ],
      policyOf({ rebalance: policy, atRiskMs: 600_000 }),
    );
    expect(types(changes)).toEqual(['at-risk']);
    expect(state.risk).toEqual({ cause: 'rebalance', untilMs: EPOCH_MS + 601_000 });
  });

  it('are ignored with the policy ignore', () => {
    const { state, changes } = play([[0, seen]], policyOf({ rebalance: 'ignore' }));
    expect(changes).toEqual([]);
    expect(state.risk).toBeNull();
  });

  it('end the risk once, at its time', () => {
    const { state } = play([[0, seen]], policyOf({ atRiskMs: 600_000 }));
    expect(expire(state, at(599_999)).changes).toEqual([]);
    const passed = expire(state, at(600_000));
    expect(types(passed.changes)).toEqual(['risk-cleared']);
    expect(expire(passed.state, at(600_001)).changes).toEqual([]);
  });

  it('cause no new risk when they are still listed after the risk ended', () => {
    const policy = policyOf({ atRiskMs: 600_000 });
    const passed = expire(play([[0, seen]], policy).state, at(600_000)).state;
    expect(learn(passed, 'rebalance', seen, policy, at(601_000)).changes).toEqual([]);
  });

  it('extend the risk when they are newer', () => {
    const policy = policyOf({ atRiskMs: 600_000 });
    const { state } = play(
      [
        [0, seen],
        [300_000, notices(rebalance(300_000))],
      ],
      policy,
    );
    expect(expire(state, at(600_000)).changes).toEqual([]);
    expect(types(expire(state, at(900_000)).changes)).toEqual(['risk-cleared']);
  });

  it('have no effect after the risk ended with an interruption', () => {
    const { state } = play([
      [0, seen],
      [1_000, notices(interruption(121_000))],
    ]);
    expect(state.risk).toBeNull();
    expect(expire(state, at(10_000_000)).changes).toEqual([]);
  });

  it('cause no change after an interruption', () => {
    expect(
      types(
        play([
          [0, notices(interruption(120_000))],
          [1_000, seen],
        ]).changes,
      ),
    ).toEqual(['interrupted']);
  });
});

describe('scheduled maintenance', () => {
  it('puts the node at risk permanently', () => {
    const { state, changes } = play([[0, notices(maintenance('e1'))]]);
    expect(types(changes)).toEqual(['at-risk']);
    expect(expire(state, at(10_000_000_000)).changes).toEqual([]);
  });

  it('is not shortened by a recommendation', () => {
    const { state } = play([
      [0, notices(maintenance('e1'))],
      [1_000, notices(rebalance(0))],
    ]);
    expect(state.risk).toMatchObject({ cause: 'maintenance', untilMs: null });
  });

  it('causes one change even with more events than the node remembers', () => {
    const many = notices(...Array.from({ length: 50 }, (_, i) => maintenance(`e${i}`)));
    const polls = Array.from({ length: 20 }, (_, s) => [s * 1_000, many] as const);
    const { state, changes } = play(polls);
    expect(types(changes)).toEqual(['at-risk']);
    expect(state.seen.length).toBeLessThanOrEqual(32);
  });
});

describe('unclear answers', () => {
  it('are counted until a clear one arrives', () => {
    const unclear: Reading = 'status 503';
    const before = play([
      [0, notices(interruption(120_000))],
      [1_000, unclear],
      [2_000, unclear],
    ]);
    expect(before.state.unclear).toBe(2);
    expect(before.state.interruption).not.toBeNull();
    expect(types(before.changes)).toEqual(['interrupted']);
    expect(learn(before.state, 'interruption', [], policyOf(), at(3_000)).state.unclear).toBe(0);
  });
});

describe('random polls', () => {
  const notice = fc.oneof(
    fc
      .tuple(
        fc.integer({ min: -100, max: 300 }),
        fc.constantFrom<InterruptionNotice['action']>('terminate', 'stop', 'hibernate'),
      )
      .map(([s, action]) => interruption(s * 1_000, action)),
    fc.integer({ min: 0, max: 5 }).map((s) => rebalance(s * 1_000)),
    fc.integer({ min: 0, max: 60 }).map((i) => maintenance(`e${i}`)),
  );
  const reading: fc.Arbitrary<Reading> = fc.oneof(
    fc.constant<Reading>([]),
    fc.constant<Reading>('no answer'),
    fc.array(notice, { minLength: 1, maxLength: 40 }).map((list) => notices(...list)),
  );

  it('never extend the deadline, and cause no change when they are repeated', () => {
    fc.assert(
      fc.property(fc.array(reading, { maxLength: 30 }), (readings) => {
        let state: InterruptionState = NO_INTERRUPTION;
        let deadline = Number.POSITIVE_INFINITY;
        readings.forEach((r, s) => {
          const step = learn(state, signalOf(r), r, policyOf(), at(s * 1_000));
          state = step.state;
          const known = state.interruption?.deadlineMs ?? Number.POSITIVE_INFINITY;
          expect(known).toBeLessThanOrEqual(deadline);
          deadline = known;
          expect(state.seen.length).toBeLessThanOrEqual(32);
          if (state.interruption !== null) expect(state.risk).toBeNull();
          if (typeof r !== 'string' && r.length <= 32) {
            expect(learn(state, signalOf(r), r, policyOf(), at(s * 1_000 + 500)).changes).toEqual([]);
          }
        });
      }),
    );
  });
});
