/** The simulator as a library: `import { simulate } from 'synkti/sim'`. */
export type { DeadlinePolicy, DeadlineView, Placement } from '@synkti/core/deadline/policy';
export type { RunControl } from '../src/campaign/jobs.ts';
export { DEFAULTS, type SimulateOptions } from '../src/campaign/options.ts';
export { type PolicyReport, reportJson, type SimulationReport, simulate } from '../src/campaign/simulate.ts';
export type { Estimate } from '../src/campaign/stats.ts';
export { SimInputError } from '../src/error.ts';
export { parseTrace, type Trace } from '../src/market/trace.ts';
export type { ScalingPolicy, ScalingView } from '../src/policies/scaling.ts';
export type { ServicePlan, ServicePolicy, ServiceView, ZoneView } from '../src/policies/service.ts';
export type { PoolView, TaskChoice, TaskPolicy, TaskView } from '../src/policies/task.ts';
export { type Axis, type Grid, parseGrid } from '../src/sweep/grid.ts';
export { memoryStore, type ScenarioResult, type SweepStore, sweep, sweepCsv, sweepJson } from '../src/sweep/sweep.ts';
export { VERSION } from '../src/version.ts';
