/** Plays stories with tasks again, with checkpoints in chunks. There, a holder also deletes what earlier ones have left. */
import { expect, it } from 'vitest';
import { generate } from './story/generate.js';
import { play, type Story } from './story/play.js';

const FIRST_SEED = Number(process.env.SYNKTI_SEED ?? 1);

function storiesWithCheckpoints(count: number): Story[] {
  const stories: Story[] = [];
  for (let seed = FIRST_SEED; stories.length < count; seed++) {
    const story = generate(seed);
    if (story.lines.some((line) => / checkpoint=/.test(line))) stories.push(story);
  }
  return stories;
}

it('a task that moves keeps only the objects of its last holder, and those that it still needs', async () => {
  const { s3 } = await play(`
    cluster nodes=2 tasks=1
    aws chunks upload=50ms
    20s submit id=a work=1h checkpoint=2s marker=1s notify=none
    1m deploy template=good
    12m stop
  `);
  const keys = s3.under('tasks/checkpoints/a.1/');
  const holders = keys.map((key) => Number(key.split('/')[3]));
  expect(Math.max(...holders)).toBeGreaterThan(1);
  // One file of the program never changes.
  expect(keys.filter((_, index) => holders[index] === 1)).toEqual([expect.stringContaining('/packs/1-')]);
  expect(keys.length).toBeLessThan(16);
});

it.each(storiesWithCheckpoints(Number(process.env.SYNKTI_SEEDS ?? 20)))(
  'no deletion spoils a checkpoint in $title',
  async (story) => {
    await play({ ...story, lines: ['aws chunks', ...story.lines] });
  },
);
