/** Rollouts beside nodes of 0.5.0, which know no bake time, and of 0.7.0, which know no verdicts. */
import { describe, it } from 'vitest';
import * as current from '../formats/core.js';
import { earlierRelease } from '../formats/release.js';
import { NEEDS_HISTORY, RELEASES } from '../released/releases.js';
import { play } from './story/play.js';

const UPGRADE = 'cluster nodes=4 bake=3m alarms=errors\n4m deploy template=good';

it.each([
  ['bakes', `${UPGRADE}\nend expect deployment ~ ^SUCCESS: This version has served on all nodes for 3m`],
  [
    'is rolled back by an alarm',
    `${UPGRADE} web=errors
    4m..20m/5s expect serving = 4
    end expect deployment ~ ^FAILED: .* The alarm errors fired
    end expect nodes flawed = 0`,
  ],
])('an upgrade from 0.5.0 %s', NEEDS_HISTORY, async (_, story) => {
  await play(story, { releases: [await earlierRelease(RELEASES[4]), current] });
});

const BAKED = 'cluster nodes=2 bake=1m alarms=other\n6m deploy template=good web=errors';

describe.each(['an upgrade from', 'a return to'])('%s 0.7.0', NEEDS_HISTORY, (change) => {
  it.each([
    ['is rolled back by an alarm', '6m when baking +10s alarm name=other for=9m'],
    ['can be undone in spite of an alarm', '16m rollback\n16m30s alarm name=other for=5m\n17m interrupt slot=1'],
  ])('%s', async (_, moves) => {
    const releases = [await earlierRelease(RELEASES[6]), current];
    if (change === 'a return to') releases.reverse();
    // Only the stack of this release rolls back by itself in the simulation.
    const back = change === 'a return to' ? '6m when version-failed +20s rollback' : '';
    const story = `${BAKED}\n${moves}\n${back}\nend expect nodes flawed = 0\nend expect version = proven`;
    await play(story, { releases });
  });
});
