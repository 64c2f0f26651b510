/** Some seeds with a service play their story once more, with a limit on the Spot nodes of each zone. */
import { Dice } from './dice.ts';
import { isSetupLine, NEXT, type Story } from './play.ts';
import { timeText } from './words.ts';

/** @param probability the share of the suitable stories that get the option */
export function zoneShareStories(seed: number, story: Story, probability = 0.25): Story[] {
  const dice = new Dice(seed, 'zone share');
  const setup = story.lines.filter(isSetupLine).join(' ');
  const hasService = / web\b/.test(setup) || !/\b(tasks=\d|scale=tasks)/.test(setup);
  // A story that expects something has chosen its times for that.
  const isFree = story.lines.every((line) => !line.includes(' expect '));
  if (!hasService || !isFree || setup.includes('spot-only') || !dice.chance(probability)) return [];
  const title = `${story.title} with zone shares`;
  const lines = [...story.lines, `cluster zone-share=${dice.pick(25, 25, 25, 34, 50, 50, 100)}`];
  // A trial and a probation both keep an old node beside its successor.
  if (new Dice(seed, 'zone share trial').chance(0.15)) lines.push('cluster trial=3m');
  if (!dice.chance(0.5) || setup.includes('functions=requests')) return [{ title, lines }];
  // When the cluster has come to rest, zones lose their Spot capacity, which then comes back for a short while.
  const [lost, other] = dice.pick('ab', 'bc', 'ca');
  const atMs = dice.ms(0, 60);
  const lasting = `for=${timeText(dice.ms(120, 2_400))}`;
  const scarcity = [
    NEXT,
    `0s shortage spot zone=${lost} ${lasting}`,
    dice.chance(0.5) && `0s shortage spot zone=${other} ${lasting}`,
    dice.chance(0.25) && `0s quota on-demand=0 for=${timeText(dice.ms(120, 900))}`,
    `${timeText(atMs)} interrupt spot zone=${lost} all`,
    dice.chance(0.5) && `${timeText(atMs + dice.ms(0, 2))} interrupt spot zone=${other} all`,
    `25m when serving +${timeText(dice.ms(0, 900))} ${dice.pick('interrupt', 'interrupt', 'warn', 'crash')} it`,
  ];
  return [{ title, lines: [...lines, ...scarcity.filter((line) => line !== false)] }];
}
