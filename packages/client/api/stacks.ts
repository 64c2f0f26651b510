/** Creates, reads, and deletes CloudFormation stacks, and selects their subnets. */

export {
  awaitCreation,
  CreationFailure,
  findAttempt,
  isNameTaken,
  type StackRequest,
  startCreation,
} from '../src/stacks/create.ts';
export { awaitDeletion, DeletionFailure, startDeletion } from '../src/stacks/delete.ts';
export { poll } from '../src/stacks/poll.ts';
export {
  bucketIn,
  failureText,
  findStack,
  lastOperation,
  listStacks,
  nameOf,
  type Outputs,
  outputsOf,
  stackEvents,
  stackResources,
  stageOf,
  tagsOf,
} from '../src/stacks/read.ts';
export { findSubnets, onePerZone, type Subnet } from '../src/stacks/subnets.ts';
