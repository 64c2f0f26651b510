/** Random sequences of a researcher's commands: see player.ts. SYNKTI_TEST_SEEDS=7,8 plays other seeds. */

import { isPlayed } from '@synkti/testing/campaign';
import { it, onTestFinished, vi } from 'vitest';
import { openLab } from './lab.ts';
import { Player } from './player.ts';

const PLAYED = [1, 3, 5, 7].flatMap((seed, index, all) => (isPlayed(index, all.length) ? [seed, seed + 1] : []));
const SEEDS = process.env.SYNKTI_TEST_SEEDS?.split(',').map(Number) ?? PLAYED;

// A sequence has dozens of commands, which take more than the usual limit on a busy machine.
vi.setConfig({ testTimeout: 900_000 });

it.each(SEEDS)('gives the results of the model, or says why not, with the seed %i', async (seed) => {
  const lab = await openLab({ inspection: true });
  onTestFinished(() => lab.close());
  vi.stubEnv('RATE', '2');
  onTestFinished(() => void vi.unstubAllEnvs());
  const player = new Player(lab, seed);
  try {
    await player.play(8);
  } catch (error) {
    if (error instanceof Error) error.message += `\n\nSeed ${seed}:\n${player.commands.join('\n')}`;
    throw error;
  }
});
