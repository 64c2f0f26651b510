/**
 * The building blocks with which node.ts starts a node. Each function that calls AWS makes a single attempt, and leaves
 * retries to its caller.
 */
import type { Cloud } from '@synkti/aws/cloud';
import type { CloudError } from '@synkti/core/cloud/calls';
import { createNode } from '@synkti/core/node/node';
import type { NodeState } from '@synkti/core/node/state';
import { parseReleaseOrNull, type ReleaseRecord } from '@synkti/core/release/record';
import { failure, type Result, success } from '@synkti/core/result';
import { parseSpec } from '@synkti/core/spec/parse';
import { type Spec, specParameterName } from '@synkti/core/spec/spec';
import type { Context } from '@synkti/core/time';
import { measureMachine } from '../machine/machine-size.ts';
import type { Identity } from '../metadata/identity.ts';

const CALL_TIMEOUT_MS = 5_000;
/**
 * After this many failed reads, the node starts without the release record. It then runs the newest version, which may
 * be unproven, but an outage of S3 would otherwise keep every new node from serving.
 */
const MAX_RELEASE_READS = 6;

/** Reads the spec of the cluster that this instance's tags name. */
export async function readSpec(cloud: Cloud, { cluster, clusterUid }: Identity): Promise<Result<Spec>> {
  const parameter = specParameterName(cluster);
  const response = await cloud.call({ op: 'readSpec', parameter }, CALL_TIMEOUT_MS);
  if (response.ok) return checkSpec(response.value, parameter, cluster, clusterUid);
  return failure(`Cannot read the SSM parameter ${parameter}: ${response.error.code}: ${response.error.message}`);
}

/** Parses a spec, and checks that it belongs to this cluster, and not to another one that has reused its name. */
export function checkSpec(text: string, parameter: string, cluster: string, clusterUid: string): Result<Spec> {
  const parsed = parseSpec(text);
  if (!parsed.ok) return failure(`The SSM parameter ${parameter} is invalid: ${parsed.error}`);
  const spec = parsed.value;
  if (spec.cluster === cluster && spec.clusterUid === clusterUid) return parsed;
  return failure(
    `The SSM parameter ${parameter} belongs to the cluster ${spec.cluster} with UID ${spec.clusterUid}, but the tags of this instance have ${cluster} and ${clusterUid}`,
  );
}

/**
 * Returns a function that makes one attempt to read the release record, which decides which version of the workloads
 * this node runs. The record is wrapped in an object, so that a missing record differs from an aborted startup step.
 */
export function createReleaseReader(
  cloud: Cloud,
  { bucket }: Spec,
): () => Promise<Result<{ record: ReleaseRecord | null }>> {
  let reads = 0;
  return async () => {
    const response = await cloud.call({ op: 'readRelease', bucket }, CALL_TIMEOUT_MS);
    reads++;
    if (response.ok) return success({ record: parseReleaseOrNull(response.value) });
    if (reads >= MAX_RELEASE_READS) return success({ record: null });
    return failure(`Cannot read the release record in ${bucket}: ${response.error.code}: ${response.error.message}`);
  };
}

/**
 * @param reserved if the secret is for a task: the secrets that it must not get (see core/spec/secrets.ts)
 * @param advise returns the fix for an error, if it knows one
 */
export async function readSecret(
  cloud: Cloud,
  id: string,
  reserved?: readonly string[],
  advise?: (error: CloudError) => string | null,
): Promise<Result<string>> {
  const response = await cloud.readSecret(id, CALL_TIMEOUT_MS, reserved);
  if (response.ok) return response;
  const problem = `Cannot read the secret ${id}: ${response.error.code}: ${response.error.message}`;
  const advice = advise?.(response.error) ?? null;
  return failure(advice === null ? problem : `${problem}\n${advice}`);
}

/** Creates the controller's initial state from the instance's identity and its currently free memory. */
export function createController(
  identity: Identity,
  spec: Spec,
  keepInstance: boolean,
  context: Context,
  freeGpuMemoryMiB = 0,
  release: ReleaseRecord | null = null,
  { freeMemoryMiB } = measureMachine(identity.instanceType),
): NodeState {
  const nodeIdentity = {
    id: identity.instanceId,
    address: { host: identity.privateIp, port: spec.gossip.port },
    slotLaunch: identity.slotLaunch,
    templateVersion: identity.templateVersion,
    templateDigest: identity.templateDigest,
    trial: identity.trial ?? null,
    zone: identity.zone,
    subnetId: identity.subnetId ?? null,
    instanceType: identity.instanceType,
    lifecycle: identity.lifecycle,
    freeMemoryMiB,
    freeGpuMemoryMiB,
    diskGiB: identity.diskGiB,
  };
  return createNode({ identity: nodeIdentity, spec, keepInstance, release }, context);
}

/**
 * Returns the environment variables that describe the node to a workload.
 *
 * @param gpus the number of GPUs, or 0 if it is unknown
 */
export function workloadEnvironment(
  { instanceId, instanceType, zone, region, lifecycle, cluster, slotLaunch }: Identity,
  gpus = 0,
): Readonly<Record<string, string>> {
  return {
    ...(gpus === 0 ? {} : { SYNKTI_GPUS: String(gpus) }),
    // The AWS CLI and most SDKs prefer the first name, but boto3 reads only the second.
    AWS_REGION: region,
    AWS_DEFAULT_REGION: region,
    SYNKTI_CLUSTER: cluster,
    SYNKTI_SLOT: String(slotLaunch.slot),
    SYNKTI_GENERATION: String(slotLaunch.generation),
    SYNKTI_INSTANCE_ID: instanceId,
    SYNKTI_INSTANCE_TYPE: instanceType,
    SYNKTI_LIFECYCLE: lifecycle,
    SYNKTI_REGION: region,
    SYNKTI_ZONE: zone,
  };
}
