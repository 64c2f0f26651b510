export { evaluateDrill } from '../src/drill/checks.ts';
export {
  createTemplate,
  deleteTemplate,
  type Experiment,
  getExperiment,
  hasFailed,
  MAX_TARGETS,
  startExperiment,
  startWithNewRole,
  stopExperiment,
} from '../src/drill/fis.ts';
export { countRequests } from '../src/drill/metrics.ts';
export { DRILL_POLL_MS, DrillObserver, type HitProgress } from '../src/drill/observe.ts';
