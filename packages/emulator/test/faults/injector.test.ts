import { seededRng } from '@synkti/core/rng';
import { monoMs } from '@synkti/core/time';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { FaultInjector } from '../../src/faults/injector.ts';
import { type FaultInput, faultOptions } from '../../src/faults/options.ts';

const faults = (input: FaultInput = {}, seed = 7) => new FaultInjector(faultOptions(input), seededRng(seed));
const times = <T>(n: number, act: (i: number) => T): T[] => Array.from({ length: n }, (_, i) => act(i));

describe('FaultInjector', () => {
  test('injects no faults by default', () => {
    const kind = faults();
    expect(times(50, (i) => kind.throttles('ec2', 'CreateFleet', monoMs(i))).some(Boolean)).toBe(false);
    expect(times(50, () => kind.losesReply('ec2', 'CreateFleet')).some(Boolean)).toBe(false);
    expect(times(50, () => kind.eventCopies())).toEqual(times(50, () => [0]));
    expect(kind.notice(120_000, 'both')).toEqual({ noticeMs: 120_000, announce: 'both' });
    expect(kind.imds('i-1', monoMs(0))).toEqual({ busy: false, delayMs: 0 });
  });

  test('throttles with a token bucket for each action', () => {
    const slow = faults({ throttles: [{ service: 'ec2', burst: 2, perSecond: 1 }] });
    const call = (action: string, ms: number) => slow.throttles('ec2', action, monoMs(ms));
    expect([call('A', 0), call('A', 0), call('A', 0), call('B', 0)]).toEqual([false, false, true, false]);
    expect([call('A', 999), call('A', 1000), call('A', 1000)]).toEqual([true, false, true]);
    expect(slow.throttles('s3', 'A', monoMs(0))).toBe(false);
  });

  test('remembers the calls of 10,000 nodes', () => {
    const { imds } = faultOptions();
    const slow = faults({ imds: { ...imds, perSecond: 1 } });
    const busy = () => times(10_000, (i) => slow.imds(`i-${i}`, monoMs(0)).busy).filter(Boolean).length;
    expect([busy(), busy()]).toEqual([0, 10_000]);
  });

  test('never allows more calls than the burst and the rate', () => {
    fc.assert(
      fc.property(
        fc.array(fc.nat(400), { minLength: 1, maxLength: 100 }),
        fc.integer({ min: 1, max: 5 }),
        (gaps, burst) => {
          const slow = faults({ throttles: [{ burst, perSecond: 2 }] });
          let now = 0;
          const passed: number[] = [];
          for (const gap of gaps) {
            now += gap;
            if (!slow.throttles('ec2', 'A', monoMs(now))) passed.push(now);
          }
          for (const [i, from] of passed.entries()) {
            for (const [j, to] of passed.entries()) {
              if (j >= i) expect(j - i + 1).toBeLessThanOrEqual(burst + ((to - from) / 1000) * 2 + 1e-6);
            }
          }
        },
      ),
    );
  });

  test('matches the rates, and repeats the faults for the same seed', () => {
    const input: FaultInput = {
      lostReplies: [{ service: 'ec2', action: 'CreateFleet', rate: 0.3 }],
      events: { lossRate: 0.2, duplicateRate: 0.2, maxDelayMs: 100 },
      notices: { missingRate: 0.5, shortRate: 0.5, shortMinMs: 10, shortMaxMs: 20 },
    };
    const draw = (one: FaultInjector) =>
      times(2_000, () => ({
        reply: one.losesReply('ec2', 'CreateFleet'),
        replicas: one.eventCopies(),
        notice: one.notice(100, 'both'),
      }));
    const drawn = draw(faults(input));
    expect(draw(faults(input))).toEqual(drawn);
    const share = (test: (one: (typeof drawn)[number]) => boolean) => drawn.filter(test).length / drawn.length;
    expect(share(({ reply }) => reply)).toBeCloseTo(0.3, 1);
    expect(share(({ replicas }) => replicas.length === 0)).toBeCloseTo(0.2, 1);
    expect(share(({ replicas }) => replicas.length === 2)).toBeCloseTo(0.16, 1);
    expect(share(({ notice }) => notice.announce === 'none')).toBeCloseTo(0.5, 1);
    expect(
      drawn.every(({ notice }) => notice.noticeMs === 100 || (notice.noticeMs >= 10 && notice.noticeMs <= 20)),
    ).toBe(true);
    expect(faults(input).losesReply('ec2', 'DescribeInstances')).toBe(false);
  });

  test('returns 503 to one node during a burst of IMDS errors', () => {
    const busy = faults({ imds: { burstRate: 1, burstMs: 500 } });
    expect(busy.imds('i-1', monoMs(0)).busy).toBe(true);
    const calm = faults({ imds: { perSecond: 2 } });
    expect(times(3, () => calm.imds('i-1', monoMs(0)).busy)).toEqual([false, false, true]);
    expect(calm.imds('i-2', monoMs(0)).busy).toBe(false);
  });

  test.each<[string, FaultInput]>([
    ['events.lossRate', { events: { lossRate: 1.5 } }],
    ['imds.burstMs', { imds: { burstMs: -1 } }],
    ['throttles.0.burst', { throttles: [{ burst: 0, perSecond: 1 }] }],
    ['lostReplies.0.rate', { lostReplies: [{ rate: Number.NaN }] }],
    ['describeLagMs', { describeLagMs: -1 }],
  ])('reports an invalid %s', (name, input) => {
    expect(() => faultOptions(input)).toThrow(`faults.${name}`);
  });
});
