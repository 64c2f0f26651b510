/** A few programs give the same result as a task with checkpoints as without Synkti. compare.ts has the method. */
import { it } from 'vitest';
import { compare, TIMEOUT_MS } from './compare.ts';
import { PROGRAMS } from './programs.ts';

for (const program of PROGRAMS.filter(({ traits }) => traits.includes('quick'))) {
  it.concurrent(`${program.name} has the same result as a task`, {
    timeout: TIMEOUT_MS,
  }, async (context) => {
    await compare({ program, mode: 'checkpoint', isFaithful: false }, context);
  });
}
