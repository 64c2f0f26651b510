import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'vitest';
import { LONG } from '../campaign.js';
import { play, storiesIn } from './story/play.js';

const FOLDER = join(import.meta.dirname, 'stories');

describe.each(readdirSync(FOLDER))('%s', (file) => {
  const stories = storiesIn(readFileSync(join(FOLDER, file), 'utf8'));
  for (const story of LONG ? stories : stories.slice(0, 1)) it(story.title, async () => void (await play(story)));
});
