import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { earliest, after as later, monoMs, NEVER, wallMs } from '../time.ts';

describe('time', () => {
  it('treats NEVER as later than every deadline', () => {
    fc.assert(fc.property(fc.integer(), (ms) => earliest(NEVER, monoMs(ms)) === ms));
  });

  it('returns NEVER as the earliest of no times', () => {
    expect(earliest()).toBe(NEVER);
    expect(earliest(NEVER, NEVER)).toBe(NEVER);
  });

  it('returns the earliest of several times', () => {
    const moments = fc.array(fc.integer({ min: -1e9, max: 1e9 }), { minLength: 1 });
    fc.assert(
      fc.property(moments, (list) => {
        const first = earliest(...list.map(monoMs));
        return list.includes(first) && list.every((ms) => ms >= first);
      }),
    );
  });

  it('adds a duration to either clock, and keeps NEVER', () => {
    expect(later(monoMs(5), 10)).toBe(15);
    expect(later(wallMs(1_700_000_000_000), -1)).toBe(1_699_999_999_999);
    expect(later(NEVER, -1_000)).toBe(NEVER);
  });
});
