import { describe, expect, it } from 'vitest';
import { openKey } from '../../../../tasks/queue/keys.ts';
import { wallMs } from '../../../../time.ts';
import { Bench, EPOCH, task } from '../bench.ts';

describe('a long queue', () => {
  it.each([
    ['a task can be on a page that was not read', true, 0],
    ['the last page proves that a task is missing', false, 1],
  ])('%s', (_, more, orphans) => {
    const bench = new Bench();
    bench.pass(10_000);
    // S3 can return pages with few keys.
    const entries = [{ key: 'tasks/open/', etag: '"o"', bytes: 0, modifiedMs: wallMs(EPOCH) }];
    for (let page = 1; page <= 100; page++)
      bench.answer('list', { entries, nowMs: wallMs(EPOCH), more: more || page < 100 });
    bench.leases(22_000, 'a.1');
    expect(bench.state.queue.orphans.size).toBe(orphans);
  });

  it('is sometimes read completely to find leftovers, even if the node always claims tasks', () => {
    const bench = new Bench();
    const entries = [{ key: openKey(task('a')), etag: '"o"', bytes: 1, modifiedMs: wallMs(EPOCH) }];
    const complete = new Set<number>();
    while (bench.nowMs < 1_800_000) {
      const [list] = bench.take('store').filter(({ call }) => call.op === 'list');
      const { poll } = bench.state.queue;
      if (poll?.isOrphanScan) complete.add(poll.startedMs);
      bench.state.counters.claims++;
      if (list?.call.op !== 'list') bench.pass(1_000);
      else if (list.call.prefix === 'tasks/lease/') bench.leases(1_000, 'a.1');
      else bench.answer('list', { entries, nowMs: wallMs(EPOCH), more: true });
    }
    expect(complete.size).toBeGreaterThan(1);
  });
});
