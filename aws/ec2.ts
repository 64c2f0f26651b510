import {
  type _InstanceType,
  CreateFleetCommand,
  type CreateFleetCommandInput,
  type CreateFleetError,
  CreateTagsCommand,
  DescribeInstanceStatusCommand,
  DescribeInstanceTypeOfferingsCommand,
  EC2Client,
  type Filter,
  type FleetBlockDeviceMappingRequest,
  type Instance,
  type InstanceStatus,
  type Tag,
  TerminateInstancesCommand,
} from '@aws-sdk/client-ec2';
import {
  type CloudCalls,
  type CloudResult,
  type LaunchRequest,
  lackingTypesIn,
  mayLackTypes,
  type NodeView,
  type PoolError,
  type RootVolume,
} from '@synkti/core/cloud/calls';
import { readNodeTags, TAG } from '@synkti/core/cloud/tags';
import { ALLOCATION_STRATEGY } from '@synkti/core/slots/launch';
import { wallMs } from '@synkti/core/time';
import { type Handlers, within } from './calls.ts';
import { type ClientConfig, clientOptions } from './client.ts';
import { describeInstances } from './describe.ts';
import { classify, isNotFound, kindOfCode } from './errors.ts';

const PAGE = 500;

/**
 * Makes no SDK retries. The caller must see a failed launch before it repeats the launch. EC2 reports missing capacity
 * with status 500, which the SDK would retry.
 */
export const ec2Client = (config: ClientConfig): EC2Client => new EC2Client(clientOptions(config, 1));

export const ec2Calls = (client: () => EC2Client) =>
  ({
    async launch({ request }, options) {
      const answer = await client()
        .send(new CreateFleetCommand(fleetInput(request)), options)
        .catch(async (error: unknown) => {
          throw await withLackingTypes(error, client(), request, options);
        });
      return {
        instanceIds: (answer.Instances ?? []).flatMap((instance) => instance.InstanceIds ?? []),
        errors: (answer.Errors ?? []).map((error) => poolError(error, request)),
      };
    },

    async findNodes({ cluster, clusterUid, slot }, options) {
      const Filters: Filter[] = [tagFilter(TAG.cluster, cluster), tagFilter(TAG.clusterUid, clusterUid)];
      if (slot !== null) Filters.push(tagFilter(TAG.slot, String(slot)));
      const instances = await describeInstances(client(), { Filters, MaxResults: PAGE }, options);
      return instances.flatMap((instance) => nodeView(instance, null) ?? []);
    },

    async describeNode({ instanceId }, options) {
      const ids = { InstanceIds: [instanceId] };
      try {
        const [[instance], status] = await Promise.all([
          describeInstances(client(), ids, options),
          // The instance's state is useful even if its status is unavailable.
          client()
            .send(new DescribeInstanceStatusCommand({ ...ids, IncludeAllInstances: true }), options)
            .catch(() => null),
        ]);
        return instance === undefined ? null : nodeView(instance, statusOk(status?.InstanceStatuses?.[0]));
      } catch (error) {
        if (isNotFound(classify(error))) return null;
        throw error;
      }
    },

    async terminate({ instanceId }, options) {
      await client().send(new TerminateInstancesCommand({ InstanceIds: [instanceId] }), options);
      return null;
    },

    async tagNode({ instanceId, tags }, options) {
      const Tags = Object.entries(tags).map(([Key, Value]) => ({ Key, Value }));
      await client().send(new CreateTagsCommand({ Resources: [instanceId], Tags }), options);
      return null;
    },
  }) satisfies Partial<Handlers<CloudCalls>>;

/** AWS does not promise that a refusal names the instance types that the Region lacks. This adds them to its message. */
async function withLackingTypes(
  error: unknown,
  client: EC2Client,
  { overrides }: LaunchRequest,
  options: { readonly abortSignal?: AbortSignal },
): Promise<unknown> {
  const refusal = classify(error);
  if (!(error instanceof Error) || !mayLackTypes(refusal) || lackingTypesIn(refusal).length > 0) return error;
  const types = [...new Set(overrides.map(({ instanceType }) => instanceType))];
  const command = new DescribeInstanceTypeOfferingsCommand({ Filters: [{ Name: 'instance-type', Values: types }] });
  const answer = await client.send(command, options).catch(() => null);
  if (answer === null || answer.NextToken !== undefined) return error;
  const offered = new Set<string | undefined>(answer.InstanceTypeOfferings?.map(({ InstanceType }) => InstanceType));
  const lacking = types.filter((type) => !offered.has(type));
  if (lacking.length > 0) error.message = `The Region lacks ${lacking.join(', ')}. ${error.message}`;
  return error;
}

const TAGS_TIMEOUT_MS = 5_000;

/** Reads the tags of an instance. EC2 can need minutes until it knows a new instance. */
export async function readInstanceTags(
  config: ClientConfig,
  instanceId: string,
): Promise<CloudResult<Readonly<Record<string, string>>>> {
  const client = ec2Client(config);
  const answer = await within(TAGS_TIMEOUT_MS, async (abortSignal) => {
    const [instance] = await describeInstances(client, { InstanceIds: [instanceId] }, { abortSignal });
    return tagsOf(instance);
  });
  client.destroy();
  return answer;
}

const tagsOf = (instance: Instance | undefined): Readonly<Record<string, string>> =>
  Object.fromEntries((instance?.Tags ?? []).map(({ Key = '', Value = '' }) => [Key, Value]));

const tagFilter = (key: string, value: string): Filter => ({ Name: `tag:${key}`, Values: [value] });

/**
 * Builds the CreateFleet input from the request alone. All callers must send identical parameters with the same client
 * token.
 */
export function fleetInput(request: LaunchRequest): CreateFleetCommandInput {
  const { tags, fleetTags = [] } = request;
  const toTags = (pairs: typeof tags): Tag[] => pairs.map(([Key, Value]) => ({ Key, Value }));
  return {
    ClientToken: request.token,
    Type: 'instant',
    LaunchTemplateConfigs: [
      {
        LaunchTemplateSpecification: {
          LaunchTemplateId: request.templateId,
          Version: String(request.templateVersion),
        },
        Overrides: request.overrides.map(({ instanceType, subnetId, volume }) => ({
          InstanceType: instanceType as _InstanceType,
          SubnetId: subnetId,
          ...(volume && { BlockDeviceMappings: [mappingOf(volume)] }),
        })),
      },
    ],
    TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: request.capacityType },
    // A maximum price would cause more interruptions.
    ...(request.capacityType === 'spot'
      ? { SpotOptions: { AllocationStrategy: ALLOCATION_STRATEGY.spot } }
      : { OnDemandOptions: { AllocationStrategy: ALLOCATION_STRATEGY['on-demand'] } }),
    TagSpecifications: [
      { ResourceType: 'instance', Tags: toTags(tags) },
      { ResourceType: 'fleet', Tags: toTags([...tags, ...fleetTags]) },
    ],
  };
}

/**
 * Has every field of the launch template's mapping. AWS does not document whether an override is merged with that one. If
 * it replaces it, a missing field would leave the volume unencrypted, or give it another key.
 */
export const mappingOf = (volume: RootVolume): FleetBlockDeviceMappingRequest => ({
  DeviceName: volume.deviceName,
  Ebs: {
    VolumeType: 'gp3',
    VolumeSize: volume.sizeGiB,
    Iops: volume.iops,
    Throughput: volume.throughput,
    Encrypted: true,
    ...(volume.keyId !== undefined && { KmsKeyId: volume.keyId }),
    DeleteOnTermination: true,
  },
});

function poolError(error: CreateFleetError, request: LaunchRequest): PoolError {
  const override = error.LaunchTemplateAndOverrides?.Overrides;
  const code = error.ErrorCode ?? 'Unknown';
  const pool = request.overrides.find(({ subnetId }) => subnetId === override?.SubnetId);
  return {
    // An error for a pool means that the pool launched nothing, also if its code is unknown.
    kind: kindOfCode(code) ?? 'configuration',
    code,
    message: error.ErrorMessage ?? '',
    instanceType: override?.InstanceType ?? null,
    zone: override?.AvailabilityZone ?? pool?.zone ?? null,
  };
}

/** Returns null if the response lacks a required field. */
export function nodeView(instance: Instance, status: boolean | null): NodeView | null {
  const state = instance.State?.Name;
  if (!instance.InstanceId || state === undefined) return null;
  const tags = tagsOf(instance);
  return {
    instanceId: instance.InstanceId,
    state,
    statusOk: status,
    privateIp: instance.PrivateIpAddress ?? null,
    subnetId: instance.SubnetId ?? null,
    zone: instance.Placement?.AvailabilityZone ?? '',
    instanceType: instance.InstanceType ?? '',
    lifecycle: instance.InstanceLifecycle === 'spot' ? 'spot' : 'on-demand',
    launchTimeMs: instance.LaunchTime?.getTime() ?? 0,
    ...readNodeTags(tags, wallMs(Date.now())),
    endReason: instance.StateReason?.Code ?? null,
  };
}

/** False if a status check failed, and null until all checks have a result. */
function statusOk(status: InstanceStatus | undefined): boolean | null {
  const checks = [status?.SystemStatus?.Status, status?.InstanceStatus?.Status];
  if (checks.includes('impaired')) return false;
  return checks.every((check) => check === 'ok') ? true : null;
}
