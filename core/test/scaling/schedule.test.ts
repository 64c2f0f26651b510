import { describe, expect, it } from 'vitest';
import { createScaler, limitsAt, sizeFromZero, stepScaler } from '../../scaling/scaler.ts';
import { parseSpec } from '../../spec/parse.ts';
import type { ScalingSpec, ScheduledMinimum } from '../../spec/spec.ts';
import { monoMs, wallMs } from '../../time.ts';
import { specOf } from '../fixtures.ts';

const OFFICE = { days: [1, 2, 3, 4, 5], fromMinute: 480, toMinute: 1_080, min: 2, timeZone: 'Europe/Berlin' };
const scalingOf = (entry: ScheduledMinimum, change: Partial<ScalingSpec> = {}): ScalingSpec => ({
  min: 0,
  max: 4,
  targets: [{ metric: 'cpu', perNode: 60 }],
  scaleOutCooldownMs: 0,
  scaleInCooldownMs: 0,
  overprovision: 0,
  schedule: [entry],
  ...change,
});
const utc = (time: string) => wallMs(Date.parse(`${time}Z`));

describe('a schedule with a time zone', () => {
  // Berlin changes to summer time on Sunday, 28 March 2027, and back on Sunday, 31 October.
  const night = { fromMinute: 120, toMinute: 180, min: 2, timeZone: 'Europe/Berlin' };
  const midnight = { days: [1], fromMinute: 0, toMinute: 30, min: 2, timeZone: 'Asia/Kathmandu' };

  it.each([
    [OFFICE, '2027-03-26T06:59', 0],
    [OFFICE, '2027-03-26T07:00', 2],
    [OFFICE, '2027-03-26T16:59', 2],
    [OFFICE, '2027-03-27T12:00', 0],
    [OFFICE, '2027-03-29T05:59', 0],
    [OFFICE, '2027-03-29T06:00', 2],
    [OFFICE, '2027-03-29T16:00', 0],
    [night, '2027-03-28T00:59', 0],
    [night, '2027-03-28T01:00', 0],
    [night, '2027-10-31T00:30', 2],
    [night, '2027-10-31T01:30', 2],
    [midnight, '2027-03-28T18:14', 0],
    [midnight, '2027-03-28T18:15', 2],
  ])('follows the clock on the wall: %j at %s UTC', (entry, time, min) => {
    expect(limitsAt(scalingOf(entry), utc(time)).min).toBe(min);
  });

  it('is read from the spec, unless the zone is unknown', () => {
    const read = (timeZone: string) =>
      parseSpec(JSON.stringify(specOf({ scaling: scalingOf({ ...OFFICE, timeZone }) })));
    expect(read('Europe/Berlin')).toMatchObject({ value: { scaling: { schedule: [OFFICE] } } });
    expect(read('Mars/Olympus')).toMatchObject({ error: expect.stringContaining('time zone Mars/Olympus') });
  });
});

describe('a service with a minimum of 0', () => {
  const [day, evening] = [utc('2027-03-26T12:00'), utc('2027-03-26T17:00')];
  const resize = (scaling: ScalingSpec, atMs = evening) =>
    stepScaler(
      createScaler(),
      { scaling, desired: 2, loads: [[90], [90]], unreported: 0, headroom: 0 },
      { nowMs: monoMs(0), wallMs: atMs },
    );

  it('starts with its schedule, follows its load, and stops with its schedule although it is busy', () => {
    expect(sizeFromZero(scalingOf(OFFICE), 0, day)).toMatchObject({ desired: 2, cause: 'schedule' });
    expect(resize(scalingOf(OFFICE), day)).toMatchObject({ desired: 3 });
    expect(resize(scalingOf(OFFICE))).toMatchObject({ desired: 0, cause: 'schedule' });
    expect(sizeFromZero(scalingOf(OFFICE), 0, evening)).toBeNull();
  });

  it('keeps nodes outside its schedule for a user, for a queue, and if the schedule starts none', () => {
    expect(resize(scalingOf(OFFICE, { pin: { desired: 1, untilMs: wallMs(evening + 1) } }))).toMatchObject({
      desired: 1,
    });
    expect(resize(scalingOf(OFFICE, { targets: [{ metric: 'sqs', perNode: 30 }] }))).toMatchObject({ desired: 3 });
    expect(resize(scalingOf({ ...OFFICE, min: 0 }))).toMatchObject({ desired: 3 });
  });
});
