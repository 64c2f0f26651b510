import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { deciderAmong, largestPool, removableSlots } from '../../node/scaling/scaling.ts';
import { parseSize, resized, type SizeRecord, sizedSpec, sizeText } from '../../scaling/size.ts';
import { slotsOf } from '../../spec/spec.ts';
import { wallMs } from '../../time.ts';
import { memberOf, slotLaunchOf, specOf } from '../fixtures.ts';

const record: SizeRecord = {
  revision: 7,
  desired: 4,
  removedSlots: [1],
  specVersion: 1,
  change: { cause: 'requests', load: 312.5, headroom: 0, from: 2, atMs: wallMs(1), by: 'i-0123' },
};

describe('the size record', () => {
  it('can be read again', () => {
    expect(parseSize(sizeText(record))).toEqual({ ok: true, value: record });
  });

  it.each([
    ['', /not valid JSON/],
    [sizeText({ ...record, desired: -1 }), /size record\.desired must be a whole number/],
    [sizeText({ ...record, revision: 2 ** 50 }), /size record\.revision/],
    [sizeText({ ...record, removedSlots: [0.5] }), /size record\.removedSlots\[0\]/],
  ])('reports what is wrong: %s', (text, problem) => {
    const parsed = parseSize(text);
    expect(parsed.ok ? '' : parsed.error).toMatch(problem);
  });

  it('changes the size only within the limits of the spec, and only if the spec allows it', () => {
    const scaling = {
      min: 2,
      max: 6,
      targets: [],
      scaleOutCooldownMs: 0,
      scaleInCooldownMs: 0,
      overprovision: 0,
      schedule: [],
    };
    const desiredWith = (desired: number): number => sizedSpec(specOf({ scaling }), { ...record, desired }).desired;
    expect([0, 2, 5, 900].map(desiredWith)).toEqual([2, 2, 5, 6]);
    expect(sizedSpec(specOf({ scaling, desired: 3 }), null).desired).toBe(3);
    expect(sizedSpec(specOf(), record)).toEqual(specOf());
  });

  it('keeps the slots of a growing cluster, and removes only slots of a shrinking one', () => {
    const order = fc.shuffledSubarray(
      Array.from({ length: 30 }, (_, slot) => slot),
      { minLength: 30 },
    );
    fc.assert(
      fc.property(fc.array(fc.tuple(fc.integer({ min: 0, max: 20 }), order), { maxLength: 8 }), (steps) => {
        let size: Pick<SizeRecord, 'desired' | 'removedSlots'> = { desired: 3, removedSlots: [] };
        for (const [desired, removable] of steps) {
          const before = slotsOf(size);
          size = resized(size, desired, removable);
          const after = slotsOf(size);
          expect(after.size).toBe(desired);
          const [smaller, larger] = before.size < after.size ? [before, after] : [after, before];
          expect([...smaller].filter((slot) => !larger.has(slot))).toEqual([]);
        }
      }),
    );
  });

  it('removes the preferred slots first', () => {
    expect([...slotsOf(resized({ desired: 5 }, 3, [1, 4, 0]))]).toEqual([0, 2, 3]);
  });
});

describe('the members of a cluster that scales', () => {
  const member = (slot: number, change: Parameters<typeof memberOf>[1] = {}) =>
    memberOf(`i-${slot}`, { slotLaunch: slotLaunchOf(slot), ...change });

  it('agree on the healthy node in the lowest slot', () => {
    const leaving = { deadlineMs: wallMs(1), cause: 'interruption' } as const;
    const live = [
      member(3),
      member(0, { leaving }),
      member(1, { workload: 'starting' }),
      member(2, { workload: 'unhealthy' }),
    ];
    expect(deciderAmong(live, specOf())?.id).toBe('i-2');
    expect(deciderAmong([], specOf())).toBeNull();
  });

  it('remove empty and idle slots first, and then nodes at risk or on-demand', () => {
    const spec = specOf({ desired: 7 });
    const launch = { ...spec.launch, onDemandBase: 1 };
    const live = [
      member(0, { lifecycle: 'on-demand' }),
      member(1, { standby: 'keep' }),
      member(2),
      member(3, { lifecycle: 'on-demand' }),
      member(4),
      member(6),
    ];
    expect(removableSlots({ ...spec, launch }, live, new Set(['i-3', 'i-4']))).toEqual([5, 1, 6, 2, 3, 4, 0]);
  });

  it('takes its nodes from the fullest zone, unless the cluster does not balance its zones', () => {
    const live = [...'aaabbc'].map((zone, slot) => memberOf(`i-${slot}`, { slotLaunch: slotLaunchOf(slot), zone }));
    const six = specOf({ desired: 6 });
    expect(removableSlots(six, live, new Set())).toEqual([2, 4, 1, 5, 3, 0]);
    const launch = { ...six.launch, balanceZones: false };
    expect(removableSlots({ ...six, launch }, live, new Set())).toEqual([5, 4, 3, 2, 1, 0]);
  });

  it('count the spot nodes of the largest pool', () => {
    const live = [member(0), member(1), member(2, { zone: 'us-east-1b' }), member(3, { lifecycle: 'on-demand' })];
    expect(largestPool(live)).toBe(2);
  });
});
