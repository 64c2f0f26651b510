/** A few programs give the same result as a task with checkpoints as without Synkti. compare.ts has the method. */
import { it } from 'vitest';
import { compare, TIMEOUT_MS } from './compare.js';
import { PROGRAMS } from './programs.js';

for (const [index, program] of PROGRAMS.filter(({ traits }) => traits.includes('quick')).entries()) {
  const format = index % 2 === 0 ? 'chunks' : 'whole files';
  it.concurrent(`${program.name} has the same result as a task with ${format}`, {
    timeout: TIMEOUT_MS,
  }, async (context) => {
    await compare({ program, mode: 'checkpoint', format, isFaithful: false }, context);
  });
}
