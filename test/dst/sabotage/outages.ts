/** The sabotages of what tasks do during an outage of S3: see catalog.ts. */
import type { Sabotage } from './sabotage.ts';

export const OUTAGE_SABOTAGES: readonly Sabotage[] = [
  {
    name: 'there is no wait for S3',
    breaks: 'task-reference.md: an outage of up to ten minutes that hits all nodes restarts no task',
    file: 'core/tasks/worker/running/holding.ts',
    from: 'mayWaitForS3(state, task);',
    to: 'false;',
    hint: /id=paused[\s\S]*outage of=s3/,
  },
  {
    name: 'a wait for S3 needs no confirmation of the peers',
    breaks: 'task-reference.md: a program outlasts its lease only if all nodes lack S3',
    file: 'core/tasks/worker/running/outlast.ts',
    from: 'if (sinceMs === null || sinceMs > confirmByMs) return false;',
    to: '',
    hint: /id=paused[\s\S]*cut-off busy/,
  },
  {
    name: 'a failure after an outage of S3 uses a retry',
    breaks: 'task-reference.md: a failure within two minutes after an outage uses no retry',
    file: 'core/tasks/worker/running/program.ts',
    from: 'if (isFailure && followsOutage)',
    to: 'if (false)',
    hint: /fragile[\s\S]*outage of=s3/,
  },
];
