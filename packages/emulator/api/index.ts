/** The whole AWS emulator. Start with `startEmulator`. */

export { unzip } from '@synkti/aws/zip';
export { AddressError, aliasCommand } from '../src/address.ts';
export { deploy, type Stack } from '../src/cloudformation/deploy.ts';
export type { ResourceEvent } from '../src/cloudformation/engine.ts';
export { DeployError, RollbackError } from '../src/cloudformation/errors.ts';
export { attributeOf, idOf, type StackFacts } from '../src/cloudformation/forms.ts';
export type {
  Standing,
  TemplateHooks,
} from '../src/cloudformation/hooks.ts';
export { type NO_VALUE, resolve, resolveValue } from '../src/cloudformation/intrinsics.ts';
export type { Note } from '../src/cloudformation/parameters.ts';
export { generatedValue } from '../src/cloudformation/parameters.ts';
export { stackScope } from '../src/cloudformation/scope.ts';
export { stubReason } from '../src/cloudformation/stub-resource.ts';
export { parseTemplate, type Template } from '../src/cloudformation/template.ts';
export { CATALOGUE, examplePrices } from '../src/ec2/model/catalogue.ts';
export { rangesOverlap } from '../src/ec2/model/cidr.ts';
export { type RunningEmulator, startEmulator } from '../src/emulator.ts';
export type { FaultInput, Shortage } from '../src/faults/options.ts';
export type { Iam } from '../src/iam/iam.ts';
export type { Denial, PermissionRecord } from '../src/iam/permission-log.ts';
export { isList, isObject, type Json, type JsonObject } from '../src/json.ts';
export { type ContainerEngine, containersOf } from '../src/machines/containers.ts';
export { findProcesses, MACHINE_MARK, signal } from '../src/machines/processes.ts';
export { RUN_MARKER } from '../src/machines/run-dir.ts';
export { type BootingNode, type BootPlan, EmulatorError, type MachinePlace } from '../src/options.ts';
export type { EmulatorEvent } from '../src/run.ts';
export type { AwsEmulator } from '../src/types.ts';
export type { CallCount } from '../src/wire/history.ts';
