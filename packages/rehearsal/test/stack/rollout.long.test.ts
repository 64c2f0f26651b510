import { idOf, opsNode, view } from '@synkti/client/test/scene';
import { specOf } from '@synkti/core/test/fixtures';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { followRollout } from '../../src/stack/deploy.ts';

describe('the time limit of a rehearsed update', () => {
  beforeEach(() => void vi.useFakeTimers());
  afterEach(() => void vi.useRealTimers());

  /**
   * Follows the update of two slots, whose limit without drains is 60 s. The old node of slot 0 drains from the start,
   * and serves again if it is still there afterwards.
   */
  async function follow({ drainsSeconds = 0, endsAfterSeconds = Infinity }) {
    const startMs = Date.now();
    const seconds = () => (Date.now() - startMs) / 1000;
    const look = () => {
      const old = opsNode(0, 1, { templateVersion: 2, phase: seconds() <= drainsSeconds ? 'draining' : 'serving' });
      return view([...(seconds() < endsAfterSeconds ? [old] : []), opsNode(0, 2), opsNode(1, 2)], {}, { desired: 2 });
    };
    const session = {
      look,
      cloud: { instances: () => [] },
      recorder: { events: [] },
      signal: new AbortController().signal,
      settings: { timings: { pace: 0.1, healMs: 10_000, startMs: 10_000 } },
      run: {
        desired: 2,
        spec: specOf({ desired: 2 }),
        changes: [],
        reclaimedZones: new Set(),
      },
    };
    const following = followRollout(session as unknown as Parameters<typeof followRollout>[0]);
    await vi.runAllTimersAsync();
    const { doneMs, left } = await following;
    return { isComplete: doneMs !== null, left, seconds: seconds() };
  }

  const incomplete = { isComplete: false, left: [`slot 0 still has ${idOf(0, 1)}`] };

  it('does not grow if no node drains', async () => {
    expect(await follow({})).toEqual({ ...incomplete, seconds: 60 });
  });

  it('lets a drain wait for a task', async () => {
    const rollout = await follow({ drainsSeconds: 110, endsAfterSeconds: 110 });
    expect(rollout).toEqual({ isComplete: true, left: [], seconds: 110 });
  });

  it('grows only by the duration of a drain', async () => {
    expect(await follow({ drainsSeconds: 30 })).toEqual({ ...incomplete, seconds: 90 });
  });

  it('grows by at most two minutes per slot if a drain never ends', async () => {
    expect(await follow({ drainsSeconds: Infinity })).toEqual({ ...incomplete, seconds: 300 });
  });
});
