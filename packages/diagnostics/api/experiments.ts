export {
  ALL,
  chosenExperiments,
  EXPERIMENTS,
  type Experiment,
  type ExperimentName,
  estimate,
} from '../src/verify/experiments.ts';
export { AWS_PACE, EMULATOR_PACE, Lab, type Pace, Stopped, Unclear } from '../src/verify/lab.ts';
export { permissionsFor } from '../src/verify/permissions.ts';
export {
  type ExperimentResult,
  type Findings,
  type Line,
  linesOf,
  type Measured,
  type Report,
  reportOf,
} from '../src/verify/report.ts';
export { conditions, pools, tokens } from '../src/verify/run/fleet.ts';
export { clock, parameters } from '../src/verify/run/free.ts';
export { balancer, boot, lag } from '../src/verify/run/instances.ts';
export { volumes } from '../src/verify/run/volumes.ts';
export { cleanUp, createStack, findOwnStack, withCommand } from '../src/verify/stack.ts';
export { STACK, TAG, templateFor, type VerifyEnvironment } from '../src/verify/template.ts';
