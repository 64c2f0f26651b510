/**
 * Random losses during an update and a rollback: each new template version has the other release. EC2 allows every launch
 * here, because nodes of 0.1.0 cannot ask a function for a replacement.
 */
import { it } from 'vitest';
import { isPlayed } from '../campaign.js';
import * as current from '../formats/core.js';
import { earlierRelease } from '../formats/release.js';
import { NEEDS_HISTORY, RELEASES } from '../released/releases.js';
import { generateLosses } from './story/generate-narrow.js';
import { play } from './story/play.js';

const CHANGES = ['30s deploy template=good', '70s deploy template=good'];

/** Exact timers cost several times as much. */
const EXACT_SEEDS = 30;
const SEEDS = Array.from({ length: 100 }, (_, i) => i + 1).filter((seed) => isPlayed(seed, 100));
const RUNS = RELEASES.flatMap((release) => SEEDS.map((seed) => [release.version, seed, release] as const));

it.each(RUNS)('release %s, seed %i replaces all nodes', NEEDS_HISTORY, async (_version, seed, release) => {
  const { title, lines } = generateLosses(seed);
  const story = { title, lines: [...lines, `aws timers=${seed <= EXACT_SEEDS ? 'exact' : 'coarse'}`, ...CHANGES] };
  await play(story, { releases: [await earlierRelease(release), current] });
});
