/** The experiments of `synkti verify-aws`. Call `readEnvironment`, `runExperiments`, and `cleanUp`, in this order. */

export {
  ALL,
  chosenExperiments,
  EXPERIMENTS,
  type Experiment,
  type ExperimentName,
  estimate,
} from '../src/verify/experiments.ts';
export { Stopped } from '../src/verify/lab.ts';
export { permissionsFor } from '../src/verify/permissions.ts';
export {
  type ExperimentResult,
  type Line,
  linesOf,
  type Measured,
  type Report,
  reportOf,
} from '../src/verify/report.ts';
export { paceOf, readEnvironment, runExperiments } from '../src/verify/run-experiments.ts';
export { cleanUp, findOwnStack, withCommand } from '../src/verify/stack.ts';
export { STACK, TAG, type VerifyEnvironment } from '../src/verify/template.ts';
