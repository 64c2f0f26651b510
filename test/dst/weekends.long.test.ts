import { HOUR_MS } from '@synkti/core/units';
import { expect, it } from 'vitest';
import { weekendStory } from './story/generate-weekends.ts';
import { play, specsOf } from './story/play.ts';
import type { World } from './world/world.ts';

// A weekend takes about a minute, so `.ci/release weekends` plays them. These tests only keep their checks alive.

it('each weekend is a story whose fault lasts for two days', () => {
  for (let seed = 1; seed <= 42; seed++) {
    const story = weekendStory(seed);
    expect(specsOf(story)).not.toEqual([]);
    expect(story.lines.join('\n')).toMatch(/for=48h|m rollback/);
  }
});

it('the checks notice an agent that remembers one more thing each hour', async () => {
  const leak = (world: World): void =>
    world.queue.every(HOUR_MS, () =>
      world.machines[0]?.controller.peakFreeMemory.set(`${world.queue.nowMs}`, { memoryMiB: 0, gpuMemoryMiB: 0 }),
    );
  await expect(play('cluster defaults=off nodes=1\n28h stop', { prepare: leak })).rejects.toThrow(
    'it keeps growing: the state peakFreeMemory of an agent',
  );
});
