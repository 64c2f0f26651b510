export { adviceAfterFailure, findVersionedIds, isUnfinished } from '../src/tasks/continue/advice.ts';
export { retriedCheckpointNotes } from '../src/tasks/continue/local-checkpoint.ts';
export { keepSourceCheckpoints, type NextStep, readNextStep } from '../src/tasks/continue/newer-notes.ts';
export { withContinuedObstacles } from '../src/tasks/continue/newer-work.ts';
export type { Comparison } from '../src/tasks/continue/plan-types.ts';
export { outdatedNotes, stepNames, taskDataNotes } from '../src/tasks/repeat/outdated.ts';
export { alreadyRetried, earlyFollowers, planRetry, type RetrySelection } from '../src/tasks/repeat/retry.ts';
