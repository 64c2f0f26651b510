export { type RunEnd, run } from '../src/run.ts';
export { runSameResult, type SameResultOptions } from '../src/same-result/runs.ts';
