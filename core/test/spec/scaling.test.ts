import { describe, expect, it } from 'vitest';
import { parseSpec } from '../../spec/parse.ts';
import { specOf } from '../fixtures.ts';

const scaling = { min: 2, max: 20, targets: [{ metric: 'requests', perNode: 100 }] };
const parsedWith = (change: object) => parseSpec(JSON.stringify({ ...specOf(), scaling: { ...scaling, ...change } }));

describe('the field scaling of the spec', () => {
  it('has defaults', () => {
    const parsed = parsedWith({});
    expect(parsed.ok && parsed.value.scaling).toEqual({
      ...scaling,
      scaleOutCooldownMs: 5_000,
      scaleInCooldownMs: 300_000,
      overprovision: 0,
      schedule: [],
    });
  });

  it.each([
    [{ min: 21 }, 'spec.scaling.min must be a whole number from 0 to 20, not 21.'],
    [{ targets: [] }, /spec\.scaling\.targets must be a list of 1 to 6 entries/],
    [{ targets: [{ metric: 'cpu', perNode: 0 }] }, /spec\.scaling\.targets\[0\]\.perNode must be a number from 0\.001/],
    [{ targets: [...scaling.targets, ...scaling.targets] }, /two targets use the same metric/],
    [{ targets: [{ metric: 'tasks', perNode: 4 }] }, /needs a workload of kind tasks/],
    [
      { schedule: [{ fromMinute: 60, toMinute: 60, min: 3 }] },
      /schedule\[0\]\.toMinute must be a whole number from 61/,
    ],
  ])('rejects %j', (change, problem) => {
    const parsed = parsedWith(change);
    expect(parsed.ok ? '' : parsed.error).toMatch(problem);
  });
});
