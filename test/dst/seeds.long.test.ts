import { isPlayed } from '@synkti/testing/campaign';
import { describe, expect, it } from 'vitest';
import { missingCombinations } from './story/combinations.ts';
import { playSeed } from './story/pairs.ts';
import { play, StoryFailure, storiesIn } from './story/play.ts';
import { shrink } from './story/shrink.ts';

const SEEDS = 128;
const BATCH = 8;

/** A failure prints its story. For a shorter one, run `npm run dst -- --from SEED --seeds 1`. */
describe('random stories', () => {
  for (let first = 1; first <= SEEDS; first += BATCH) {
    if (!isPlayed((first - 1) / BATCH, SEEDS / BATCH)) continue;
    it(`seeds ${first} to ${first + BATCH - 1}`, async () => {
      for (let seed = first; seed < first + BATCH; seed++) await playSeed(seed);
    });
  }
});

it('the seeds of the sabotages combine each feature with each other one, and with each fault', () => {
  expect(missingCombinations(1, 300)).toEqual([]);
});

it('a story runs in the same way each time', async () => {
  const story = `cluster scale=tasks types=mixed idle=20s
    1s submit id=a count=3 cpus=2 work=20s checkpoint=5s
    1s submit id=b after=a work=1s
    5s weather loss=0.1 lost-replies=0.1 for=1m
    30s interrupt notice=20s
    35s cancel id=a-1`;
  const [first, second] = [await play(story, { trace: true }), await play(story, { trace: true })];
  expect(first.timeline.length).toBeGreaterThan(20);
  expect(second.timeline).toEqual(first.timeline);
});

describe('a story that fails', () => {
  const failing =
    'story too few\ncluster nodes=1 rebalance=ignore\n20s warn\n30s scale nodes=2\n31s restart\n1m expect slots = 1';

  it('is printed without the lines that it does not need, and fails again from that text', async () => {
    const [story = { title: '', lines: [] }] = storiesIn(failing);
    const failure = await play(story).catch((error: unknown) => error);
    if (!(failure instanceof StoryFailure)) throw new Error('The story has not failed.');
    const [, text = ''] = (await shrink(story, failure)).message.split('\n\n');
    expect(text).not.toMatch(/warn|restart|rebalance/);
    await expect(play(text)).rejects.toThrow('Expectation: slots = 1 (but it is');
  });

  it('can have its values corrected', async () => {
    const corrections: string[] = [];
    await play(failing, { rewrite: (_, corrected) => corrections.push(corrected) });
    expect(corrections).toEqual(['1m expect slots = 2']);
  });

  it('names a word that no command knows', async () => {
    await expect(play('1s crash hang')).rejects.toThrow('Unknown words: hang. Known: seen hangs');
  });
});
