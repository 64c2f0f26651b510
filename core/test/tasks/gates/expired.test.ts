import { describe, expect, it } from 'vitest';
import { withoutExpiredRuns } from '../../../tasks/gates/expired.ts';
import type { Awaited, Batch, Gate } from '../../../tasks/gates/gate.ts';
import type { Run } from '../../../tasks/queue/task.ts';
import { task } from '../worker/bench.ts';

const gateOf = (batch: Partial<Batch>): Gate => ({
  format: 1,
  batches: [{ task: task('b'), awaited: [], blocked: [[0, 0]], released: [], ...batch }],
});

const revised = (awaited: Awaited, runs: Run[], gates: Gate[] = []) =>
  withoutExpiredRuns(gateOf({ awaited: [awaited] }), new Map([['a', { runs, gates }]])).batches[0]?.awaited;

describe('a gate that waits for a second run', () => {
  const seen = { id: 'a', run: 2, isSeen: true };

  it('keeps waiting for a run that a retry has yet to write', () => {
    expect(revised({ id: 'a', run: 2 }, [{ id: 'a', run: 1 }])).toEqual([{ id: 'a', run: 2 }]);
  });

  it('notes that the run exists, also in another gate', () => {
    expect(revised({ id: 'a', run: 2 }, [{ id: 'a', run: 2 }])).toEqual([seen]);
    expect(revised(seen, [{ id: 'a', run: 1 }], [gateOf({ task: task('a', { run: 2 }) })])).toEqual([seen]);
  });

  it('counts any run once that one has expired', () => {
    expect(revised(seen, [])).toEqual([{ id: 'a', run: 1 }]);
  });

  it('decides for each member of an array', () => {
    const holder = gateOf({ task: task('a', { run: 2 }), range: [0, 9], blocked: [[5, 9]], released: [[4, 4]] });
    const runs = [
      { id: 'a-0', run: 3 },
      { id: 'a-1', run: 1 },
    ];
    expect(revised({ ...seen, indexes: [[0, 9]] }, runs, [holder])).toEqual([
      { id: 'a', run: 1, indexes: [[1, 3]] },
      {
        ...seen,
        indexes: [
          [0, 0],
          [4, 9],
        ],
      },
    ]);
  });
});
