import { seededRng } from '@synkti/core/rng';
import { UserError } from '@synkti/core/text/user-error';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { locationOf } from '../../src/pools.ts';
import { marketPlan } from '../../src/scenario/default-plans.ts';
import { describeAction } from '../../src/scenario/plan.ts';
import { readScript } from '../../src/scenario/script.ts';
import { checkTogether, defaultFromMs, parseTrace, tracePlan } from '../../src/scenario/trace.ts';

const CONTEXT = { ...locationOf([]), nodes: 6, announced: true };

describe('scripts', () => {
  it('reads each action', () => {
    const acts = readScript(
      {
        kill: ['2@10s'],
        interrupt: ['3,4@15s'],
        rebalance: ['1@5s'],
        reclaimZone: ['b@20s'],
        partition: ['0,1|2,3,4,5@10s+15s'],
      },
      CONTEXT,
    );
    expect(acts).toEqual([
      { atMs: 5_000, act: { type: 'rebalance', slots: [1] } },
      { atMs: 10_000, act: { type: 'kill', slots: [2] } },
      {
        atMs: 10_000,
        act: {
          type: 'partition',
          groups: [
            [0, 1],
            [2, 3, 4, 5],
          ],
        },
      },
      { atMs: 15_000, act: { type: 'interrupt', slots: [3, 4], announced: true } },
      { atMs: 20_000, act: { type: 'reclaim-zone', zone: 'us-east-1b', announced: true } },
      { atMs: 25_000, act: { type: 'heal' } },
    ]);
    for (const { act } of acts) expect(describeAction(act).length).toBeGreaterThan(5);
  });

  it.each([
    ['kill', '6@10s', '"6" is not a slot. Use numbers from 0 to 5'],
    ['kill', '2', 'Use this form: --kill 2@10s'],
    ['kill', '2@ten', 'Use this form: --kill 2@10s'],
    ['kill', '2@10s+3s', 'Use this form: --kill 2@10s'],
    ['interrupt', '-1@10s', '"-1" is not a slot'],
    ['interrupt', 'x@10s', '"x" is not a slot'],
    ['interrupt', '1@30d', 'the latest time is'],
    ['reclaimZone', 'z@20s', 'but the cluster has only us-east-1a'],
    ['partition', '0,1@10s+15s', '2 to 8 groups'],
    ['partition', '0,1|1,2@10s+15s', 'slot 1 is in two groups'],
    ['partition', '0|1@10s', 'Use this form: --partition'],
  ])('rejects --%s %s', (flag, text, complaint) => {
    const read = () => readScript({ [flag]: [text] }, CONTEXT);
    expect(read).toThrow(UserError);
    expect(read).toThrow(complaint);
  });
});

describe('default market', () => {
  it('depends only on the seed', () => {
    expect(marketPlan(6, 20_000, true, seededRng(1))).toEqual(marketPlan(6, 20_000, true, seededRng(1)));
    expect(marketPlan(6, 20_000, true, seededRng(1))).not.toEqual(marketPlan(6, 20_000, true, seededRng(2)));
  });

  it('has a pair and a recommendation, skips slots during their replacement, and ends within 30 s', () => {
    fc.assert(
      fc.property(fc.integer(), fc.integer({ min: 1, max: 50 }), (seed, nodes) => {
        const plan = marketPlan(nodes, 20_000, true, seededRng(seed));
        expect(plan.length).toBeGreaterThan(0);
        const hit = new Map<number, number>();
        for (const { atMs, act } of plan) {
          expect(atMs).toBeLessThanOrEqual(30_000);
          if (act.type !== 'interrupt' && act.type !== 'rebalance') throw new Error(act.type);
          for (const slot of act.slots) {
            expect(slot).toBeLessThan(nodes);
            expect(atMs).toBeGreaterThanOrEqual(hit.get(slot) ?? 0);
            hit.set(slot, atMs + 20_000);
          }
        }
        if (nodes < 6) return;
        expect(plan.some(({ act }) => act.type === 'interrupt' && act.slots.length === 2)).toBe(true);
        expect(plan.some(({ act }) => act.type === 'rebalance')).toBe(true);
      }),
    );
  });
});

const trace = (data: unknown, gap: unknown = 30): string => JSON.stringify({ metadata: { gap_seconds: gap }, data });

describe('traces', () => {
  it('reads the zone from the name and the rest from the file', () => {
    const read = parseTrace('/somewhere/4-node/us-east-1f_v100_1.json', trace([4, 4, 1]));
    expect(read).toMatchObject({ zone: 'us-east-1f', machine: 'v100_1', gapMs: 30_000, most: 4 });
  });

  it.each([
    ['us-east-1f_x.json', 'hello', 'not valid JSON'],
    ['us-east-1f_x.json', '[]', 'gap_seconds'],
    ['us-east-1f_x.json', 'null', 'gap_seconds'],
    ['us-east-1f_x.json', trace([1, 2], 0), 'gap_seconds'],
    ['us-east-1f_x.json', trace('1,2'), 'data must be a list'],
    ['us-east-1f_x.json', trace([1]), 'data must be a list'],
    ['us-east-1f_x.json', trace([1, -1]), 'data[1] is -1'],
    ['us-east-1f_x.json', trace([1, 'a']), 'data[1] is "a"'],
    ['us-east-1f_x.json', trace([0, 0]), 'all values are 0'],
    ['package.json', trace([1, 0]), 'has no zone'],
  ])('rejects %s with %s', (file, text, complaint) => {
    expect(() => parseTrace(file, text)).toThrow(UserError);
    expect(() => parseTrace(file, text)).toThrow(complaint);
    expect(() => parseTrace(file, text)).toThrow(file);
  });

  it('throws only a UserError', () => {
    fc.assert(
      fc.property(fc.json(), (text) => {
        try {
          parseTrace('us-east-1f_x.json', text);
        } catch (error) {
          expect(error).toBeInstanceOf(UserError);
        }
      }),
    );
  });

  it('converts steps to capacity, in proportion to the nodes in a zone', () => {
    const read = parseTrace('us-east-1f.json', trace([4, 4, 3, 0, 4]));
    const plan = tracePlan([read], { fromMs: 0, forMs: 120_000, speed: 30 }, 4, true);
    expect(plan.atStart).toEqual([{ zone: 'us-east-1f', nodes: null }]);
    expect(plan.acts.map(({ atMs, act }) => [atMs, act.type === 'capacity' ? act.nodes : act])).toEqual([
      [2_000, 3],
      [3_000, 0],
      [4_000, null],
    ]);
    expect(plan.lengthMs).toBe(4_000);
    const half = tracePlan([read], { fromMs: 0, forMs: 120_000, speed: 30 }, 2, true);
    expect(half.acts.map(({ act }) => (act.type === 'capacity' ? act.nodes : act))).toEqual([1, 0, null]);
  });

  it('starts shortly before the first loss', () => {
    const a = parseTrace('us-east-1a.json', trace([0, 1, 0, 1, 1, 1, 0, 1]));
    const b = parseTrace('us-east-1b.json', trace([0, 0, 0, 1, 1, 1, 1, 1]));
    expect(defaultFromMs([a, b], 10)).toBe(6 * 30_000 - 30_000);
    expect(() => defaultFromMs([parseTrace('us-east-1a.json', trace([1, 1]))], 10)).toThrow('No capacity is lost');
  });

  it('rejects a part without a loss, a start after the end, and zones of different Regions', () => {
    const a = parseTrace('us-east-1a.json', trace([1, 1, 1, 0]));
    expect(() => tracePlan([a], { fromMs: 0, forMs: 60_000, speed: 1 }, 2, true)).toThrow('No capacity is lost');
    expect(() => tracePlan([a], { fromMs: 10 ** 9, forMs: 60_000, speed: 1 }, 2, true)).toThrow('after the end');
    const west = parseTrace('us-west-2a.json', trace([1, 0]));
    expect(() => checkTogether([a, west])).toThrow('Replay them in separate rehearsals');
    expect(() => checkTogether([a, a])).toThrow('both for us-east-1a');
  });
});
