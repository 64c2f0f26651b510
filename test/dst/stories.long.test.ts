import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { isPlayed } from '@synkti/testing/campaign';
import { describe, it } from 'vitest';
import { play, storiesIn } from './story/play.ts';

const FOLDER = join(import.meta.dirname, 'stories');

describe.each(readdirSync(FOLDER))('%s', (file) => {
  const stories = storiesIn(readFileSync(join(FOLDER, file), 'utf8'));
  const played = stories.filter((_, index) => isPlayed(index, stories.length));
  for (const story of played) it(story.title, async () => void (await play(story)));
});
