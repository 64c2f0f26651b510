/** The scenarios of each row in packages/client/src/advice/remedies.ts. The compiler rejects a row without one. */
import type { Remedy } from '@synkti/client/test/internals';
import { FILES } from './files.ts';
import { PACKAGES } from './packages.ts';
import type { Trials } from './scenario.ts';

const IN_LAB = 'test/edit-loop/advice.long.test.ts';

export const TRIALS: Readonly<Record<Remedy, Trials>> = {
  ...PACKAGES,
  ...FILES,
  'show-newer-work': [{ file: IN_LAB, title: 'shows the newer work' }],
  'continue-newer-work': [{ file: IN_LAB, title: 'continues the newer work' }],
  'cancel-successors': [{ file: IN_LAB, title: 'cancels the tasks that wait for an old ID' }],
  'repeat-outdated-steps': [{ file: IN_LAB, title: 'repeats an outdated step' }],
  'repeat-carried-tasks': [{ file: IN_LAB, title: 'repeats outdated members' }],
  'restart-followers': [{ file: IN_LAB, title: 'restarts a task that would not wait' }],
};
