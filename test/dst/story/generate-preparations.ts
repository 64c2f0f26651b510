/** Lets the nodes of some seeds take time to prepare their tasks. It has its own dice, so all other seeds stay as they are. */
import { Dice } from './dice.ts';
import type { Story } from './play.ts';

export function withPreparations(seed: number, story: Story): Story {
  const dice = new Dice(seed, 'preparations');
  // A story that expects something has chosen its times for that.
  const isFree = story.lines.every((line) => !line.includes(' expect '));
  if (!isFree || !story.lines.some((line) => line.includes(' submit ')) || !dice.chance(0.5)) return story;
  const hasProjects = dice.chance(0.5);
  const lines = story.lines.map((line) =>
    hasProjects && line.includes(' submit ') ? `${line} project=${dice.pick('a', 'b', 'c')}` : line,
  );
  const time = dice.pick('5s', '30s', '90s', '90s', '3m');
  const setup = `aws prepare=${time} preparations=${dice.pick('work', 'work', 'work', 'fail', 'hang')}`;
  const outage = dice.chance(0.25) ? ` index-down=${dice.pick('5m', '15m', '40m')}` : '';
  return { ...story, lines: [setup + outage, ...lines] };
}
