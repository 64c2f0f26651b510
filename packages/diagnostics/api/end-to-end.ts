/** The steps of `synkti verify-aws --end-to-end`, and the cleanup after them. */

export { findRuns } from '../src/end-to-end/find-runs.ts';
export { clusterOf, prefixOf, runOf } from '../src/end-to-end/names.ts';
export { END_TO_END_POLICY } from '../src/end-to-end/permissions.ts';
export { planTest, type TestPlan } from '../src/end-to-end/plan.ts';
export { runTest, type TestReport } from '../src/end-to-end/run.ts';
export { removeRun } from '../src/end-to-end/stacks.ts';
export { chosenSteps, STEP_NAMES, STEPS, type Step } from '../src/end-to-end/steps.ts';
export {
  type CheckResult,
  type CommandOptions,
  type Ended,
  NEVER,
  type Programs,
  TestRun,
  Waiter,
} from '../src/end-to-end/test-run.ts';
