/** Nodes of the previous release beside those of this one. Each `deploy template=good` changes to the other release. */

import { isPlayed } from '@synkti/testing/campaign';
import { NEEDS_HISTORY } from '@synkti/testing/releases';
import { describe, expect, it } from 'vitest';
import * as current from '../formats/core.ts';
import { earlierRelease } from '../formats/release.ts';
import { generateLosses } from './story/generate-narrow.ts';
import { play } from './story/play.ts';

/** Exact timers cost several times as much. */
const EXACT_SEEDS = 30;
const SEEDS = Array.from({ length: 100 }, (_, i) => i + 1).filter((seed) => isPlayed(seed, 100));

it.each(SEEDS)('an upgrade and its rollback replace all nodes with seed %i', NEEDS_HISTORY, async (seed) => {
  const { title, lines } = generateLosses(seed);
  const timers = `aws timers=${seed <= EXACT_SEEDS ? 'exact' : 'coarse'}`;
  const story = { title, lines: [...lines, timers, '30s deploy template=good', '70s deploy template=good'] };
  await play(story, { releases: [await earlierRelease(), current], hasReleasedWorkers: true });
});

it.each([
  ['an upgrade', '6m deploy template=good web=fails'],
  ['the rollback of an upgrade', '6m deploy template=good\n35m deploy template=good web=fails'],
])('%s is undone by its server errors', NEEDS_HISTORY, async (_, deployments) => {
  const story = `cluster nodes=4\n${deployments}\nend expect deployment ~ ^FAILED\nend expect nodes flawed = 0`;
  await play(story, { releases: [await earlierRelease(), current], hasReleasedWorkers: true });
});

describe.each(['an upgrade', 'a rollback'])('%s', NEEDS_HISTORY, (change) => {
  async function playMixed(story: string) {
    const releases = [await earlierRelease(), current];
    return play(story, { releases: change === 'an upgrade' ? releases : releases.reverse(), hasReleasedWorkers: true });
  }
  const BAKED = 'cluster defaults=off nodes=4 bake=3m alarms=errors\n6m deploy template=good';

  it('bakes', async () => {
    await playMixed(`${BAKED}\nend expect deployment ~ ^SUCCESS: This version has served on all nodes for 3m`);
  });

  it('is undone by an alarm', async () => {
    await playMixed(`${BAKED} web=errors
      6m..20m/5s expect serving = 4
      end expect deployment ~ ^FAILED: .* The alarm errors fired
      end expect nodes flawed = 0`);
  });

  it('bakes with the default settings', async () => {
    await playMixed(`cluster nodes=4
      6m deploy template=good
      end expect deployment ~ ^SUCCESS: This version has served on all nodes for 10m\\. The version`);
  });

  it('launches no node twice while returns to Spot and renewals are due', async () => {
    await playMixed(`cluster nodes=4 age=1h
      2m shortage spot for=50m
      3m interrupt count=2
      61m deploy template=good
      90m expect nodes on-demand = 0
      90m expect outdated = 0
      90m expect duplicates = 0
      90m expect cut-requests = 0
      5m..90m/10s expect serving = 4
      90m stop`);
  });

  it('has one deciding node if its lowest slot is unhealthy halfway', async () => {
    const { machines } = await playMixed(`cluster defaults=off scale=tasks web min=2 types=mixed
      2m deploy template=good
      3m pause
      6m sicken slot=0
      6m30s submit cpus=16 work=10m
      8m expect started = 1
      8m stop`);
    expect(new Set(machines.map(({ release }) => release)).size).toBe(2);
    expect(machines.filter(({ controller }) => controller.scaling.isDecider)).toHaveLength(1);
  });

  it('runs an array and its successors on the nodes of both releases', async () => {
    const { tasks } = await playMixed(`cluster nodes=3 tasks=2
      2m deploy template=good
      3m pause
      6m submit id=a count=24 work=30s
      6m submit id=b count=3 singles after=a work=1s
      11m expect done = 27
      11m stop`);
    const releases = [...tasks.all.values()].map(({ starts }) => starts[0]?.node.machine?.release);
    expect(new Set(releases).size).toBe(2);
  });

  it('moves a task to the other release and back', async () => {
    await playMixed(`cluster nodes=1 tasks=4
      1s submit work=30m checkpoint=1m marker=10s
      4m deploy template=good
      14m deploy template=good
      end expect starts = 3
      end expect failures = 0
      end expect done = 1`);
  });
});
