import { describe, expect, it } from 'vitest';
import { isWatcher } from '../../../../tasks/worker/queue/ranking.ts';
import { summarizeWorker } from '../../../../tasks/worker/summary.ts';
import { Idler, OLD } from './idler.ts';

describe('a node with room beside many running tasks', () => {
  it('starts a new task after as many pages, however many run', () => {
    const [few, many] = [new Idler(2_500), new Idler(5_000)];
    expect(isWatcher(many.bench.state)).toBe(false);
    expect(many.announce({})).toBe(few.announce({}));
    expect([few.started, many.started]).toEqual([['new'], ['new']]);
    expect(summarizeWorker(many.bench.state).queued).toBe(5_000);
  });

  it('finds a released task, whose key is among the old ones', () => {
    const node = new Idler(1_500);
    node.announce(OLD);
    expect(node.started).toEqual(['new']);
  });
});
