/**
 * All programs give the same result as a task as without Synkti, on nodes with XFS and the privileges of a real agent.
 * `.ci/release` installs the programs and runs this file. With a folder of programs, a missing one is a failure.
 */

import { COMPARED_PROGRAMS } from '@synkti/testing/programs';
import { afterAll, describe, it } from 'vitest';
import { compare, TIMEOUT_MS } from './compare.ts';
import { PROGRAMS } from './programs.ts';

const SETTINGS = { isFaithful: true, isLookedAt: true };

const OPTIONS = {
  tags: ['compared-programs'],
  skip: COMPARED_PROGRAMS === null,
  concurrent: true,
  timeout: TIMEOUT_MS,
};

describe('with ordinary checkpoints', OPTIONS, () => {
  it.for(PROGRAMS)('$name has the same result', async (program, context) => {
    await compare({ program, mode: 'checkpoint', ...SETTINGS }, context);
  });
});

describe('with suspend', OPTIONS, () => {
  const reasons = new Map<string, string | null>();
  const hazards = PROGRAMS.filter(({ traits }) => traits.includes('documented-hazard'));

  it.for(PROGRAMS.filter((program) => !hazards.includes(program) && !program.traits.includes('saves-beside')))(
    '$name has the same result',
    async (program, context) => {
      reasons.set(program.name, await compare({ program, mode: 'suspend', ...SETTINGS }, context));
    },
  );

  // docs/suspend.md has this count.
  afterAll(() => {
    const others = [...reasons].flatMap(([name, reason]) => (reason === null ? [] : [`  ${name}: ${reason}\n`]));
    process.stdout.write(`${reasons.size - others.length} of ${reasons.size} programs continue.\n${others.join('')}`);
    process.stdout.write(
      `Not compared, because the manual warns of them: ${hazards.map(({ name }) => name).join(', ')}\n`,
    );
  });
});
