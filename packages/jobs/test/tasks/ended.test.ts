import { ENDED, journalKey } from '@synkti/core/tasks/queue/keys';
import { wallMs } from '@synkti/core/time';
import { describe, expect, it } from 'vitest';
import { ENDED_BOUNDS, EndedTasks } from '../../src/tasks/reports/ended.ts';
import { FakeQueue, leaseOf, NOW_MS, specOf } from './fake-queue.ts';

const writeJournal = (queue: FakeQueue, n: number, lines: readonly string[], atMs = NOW_MS): void =>
  queue.put(journalKey(wallMs(atMs), 'i-1', n), `${lines.join('\n')}\n`);

describe('EndedTasks', () => {
  const done = (id: string): string => JSON.stringify({ spec: specOf(id), lease: leaseOf(specOf(id), 'done') });
  const gets = (queue: FakeQueue): number => queue.calls.filter((call) => call.startsWith('get')).length;

  it('counts a task once when two nodes archived it, in the state of the later holder', async () => {
    const queue = new FakeQueue();
    const spec = specOf('a');
    const line = (fencingToken: number, state: 'done' | 'failed') =>
      JSON.stringify({ spec, lease: leaseOf(spec, state, { fencingToken }) });
    writeJournal(queue, 1, [line(3, 'done')]);
    writeJournal(queue, 2, [line(2, 'failed')]);
    const ended = new EndedTasks();
    await ended.poll(queue);
    expect([...ended.tasks.values()].map(({ state }) => state)).toEqual(['done']);
  });

  it('reads each journal once, a limited number on each poll', async () => {
    const queue = new FakeQueue();
    for (let i = 0; i < 7; i++) writeJournal(queue, i, [done(`t-${i}`)]);
    const ended = new EndedTasks({ ...ENDED_BOUNDS, reads: 3 });
    const looks: [number, boolean][] = [];
    for (let i = 0; i < 4; i++) {
      await ended.poll(queue);
      looks.push([ended.tasks.size, ended.more]);
    }
    expect(looks).toEqual([
      [3, true],
      [6, true],
      [7, false],
      [7, false],
    ]);
    expect(gets(queue)).toBe(7);
    writeJournal(queue, 9, [done('late')], NOW_MS + 1_000);
    await ended.poll(queue);
    expect([ended.tasks.size, gets(queue)]).toEqual([8, 8]);
  });

  it('lists all journals at first, then only new ones, and forgets deleted ones within one hour', async () => {
    const queue = new FakeQueue();
    queue.pageKeys = 2;
    for (let i = 0; i < 7; i++) writeJournal(queue, i, [done(`t-${i}`)], NOW_MS - 86_400_000 + i);
    const ended = new EndedTasks({ ...ENDED_BOUNDS, pages: 1 });
    const sizes: number[] = [];
    for (let i = 0; i < 5; i++) {
      await ended.poll(queue);
      sizes.push(ended.tasks.size);
    }
    expect(sizes).toEqual([2, 4, 6, 7, 7]);
    expect(ended.more).toBe(false);
    for (const key of queue.keys(ENDED).slice(0, 3)) queue.delete(key);
    await ended.poll(queue);
    expect(ended.tasks.size).toBe(7);
    queue.nowMs += 3_600_000;
    for (let i = 0; i < 4; i++) await ended.poll(queue);
    expect(ended.tasks.size).toBe(4);
    expect(gets(queue)).toBe(7);
  });

  it('marks the count as a minimum when journals are unreadable, too large, or too many', async () => {
    for (const bounds of [{}, { bytes: 10 }, { journals: 0 }, { records: 1 }]) {
      const queue = new FakeQueue();
      writeJournal(queue, 1, [done('a'), done('b'), ...(Object.keys(bounds).length === 0 ? ['{"no": "record"}'] : [])]);
      const ended = new EndedTasks({ ...ENDED_BOUNDS, ...bounds });
      await ended.poll(queue);
      await ended.poll(queue);
      expect(ended.more).toBe(true);
      expect(gets(queue)).toBeLessThanOrEqual(1);
    }
  });
});
