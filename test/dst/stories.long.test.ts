import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, it } from 'vitest';
import { play, storiesIn } from './story/play.ts';

const FOLDER = join(import.meta.dirname, 'stories');

describe.each(readdirSync(FOLDER))('%s', (file) => {
  const stories = storiesIn(readFileSync(join(FOLDER, file), 'utf8'));
  for (const story of stories) it(story.title, async () => void (await play(story)));
});
