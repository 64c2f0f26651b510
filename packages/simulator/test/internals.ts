/** What the tests of other packages need beyond the entry points. No source may import this file. */

export { UnitRunner } from '../src/campaign/unit.ts';
export { omniscient } from '../src/deadline/omniscient.ts';
export { runJob, type Window, windowTicks } from '../src/deadline/run.ts';
export { recordedMarket } from '../src/market/recorded.ts';
export { syntheticMarket } from '../src/market/synthetic.ts';
export { greedySpot } from '../src/policies/task.ts';
export { STEP_MS } from '../src/service/fleet.ts';
export { runTasks } from '../src/tasks/engine.ts';
export { generateWorkload } from '../src/tasks/workload.ts';
