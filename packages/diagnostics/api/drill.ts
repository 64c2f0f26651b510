/** Interrupts real nodes with AWS Fault Injection Service, and judges the cluster's response. */

export { evaluateDrill } from '../src/drill/checks.ts';
export {
  createTemplate,
  deleteTemplate,
  MAX_TARGETS,
  startExperiment,
  startWithNewRole,
  stopExperiment,
} from '../src/drill/fis.ts';
export { countRequests } from '../src/drill/metrics.ts';
export { DrillObserver } from '../src/drill/observe.ts';
export { watchSaves } from '../src/drill/saves.ts';
export { watchDrill } from '../src/drill/watch.ts';
