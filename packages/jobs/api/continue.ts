/** Goes on with tasks that have ended: `retryTasks` runs them again, and the rest is the advice on `--continue`. */

export { adviceAfterFailure, findVersionedIds, isUnfinished } from '../src/tasks/continue/advice.ts';
export { type NextStep, readNextStep } from '../src/tasks/continue/newer-notes.ts';
export { withContinuedObstacles } from '../src/tasks/continue/newer-work.ts';
export type { Comparison } from '../src/tasks/continue/plan-types.ts';
export { retryTasks } from '../src/tasks/repeat/retry-tasks.ts';
