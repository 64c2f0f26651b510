/** What the tests of other packages need beyond the entry points. No source may import this file. */

export { Balancer } from '../src/balancer/balancer.ts';
export type { Candidate } from '../src/balancer/pool.ts';
export { Traffic } from '../src/balancer/traffic.ts';
export { publishAssets, readAssets } from '../src/cloudformation/assets.ts';
export { type Clients, openClients } from '../src/cloudformation/clients.ts';
export { schemaOf } from '../src/cloudformation/forms.ts';
export { creationOrder, dependencyGraph, type Graph } from '../src/cloudformation/graph.ts';
export { Stubs } from '../src/cloudformation/stubs.ts';
export { parseExpression } from '../src/cloudwatch/math.ts';
export { describe, describeStatus } from '../src/ec2/model/describe.ts';
export { createFleet } from '../src/ec2/model/fleet.ts';
export {
  advance,
  fail,
  interrupt,
  recommendRebalance,
  scheduleMaintenance,
  shutDownFromInside,
  terminate,
} from '../src/ec2/model/life.ts';
export { setCapacity } from '../src/ec2/model/pools.ts';
export { NEW_ACCOUNT, setQuota, vCpusOf } from '../src/ec2/model/quotas.ts';
export { createModel, DEFAULT_EC2, poolKey } from '../src/ec2/model/state.ts';
export { createTags } from '../src/ec2/model/tags.ts';
export { createTemplate, createTemplateVersion } from '../src/ec2/model/templates.ts';
export type {
  Ec2Model,
  FleetAnswer,
  FleetRequest,
  Instance,
  InstanceRecord,
  Transition,
} from '../src/ec2/model/types.ts';
export { volumesOf } from '../src/ec2/model/volumes.ts';
export { instanceOutput } from '../src/ec2/output.ts';
export { ec2Service } from '../src/ec2/service.ts';
export type { AwsEmulator, EmulatorEvent, EmulatorOptions, InstanceView } from '../src/emulator.ts';
export { type BusEvent, compilePattern } from '../src/events/pattern.ts';
export { type Policy, parsePolicy } from '../src/iam/document.ts';
export { evaluate } from '../src/iam/evaluate.ts';
export { Iam } from '../src/iam/iam.ts';
export { ec2Permissions } from '../src/iam/permissions/ec2.ts';
export type { PermissionHost } from '../src/iam/permissions/permission.ts';
export { IMDS_PORT } from '../src/imds/server.ts';
export { hasAllAddresses } from '../src/loopback.ts';
export { removeContainers } from '../src/machines/containers.ts';
export { Reach } from '../src/network/reach.ts';
export type { InstanceView as RunInstanceView } from '../src/run.ts';
export { errorResponse, xmlResponse } from '../src/s3/response.ts';
export { decodeAwsChunked } from '../src/wire/body.ts';
export { readSignature } from '../src/wire/credentials.ts';
export { Params } from '../src/wire/form.ts';
export type { WireRequest, WireResponse } from '../src/wire/service.ts';
