import type { RunInstancesRequest } from '@aws-sdk/client-ec2';
import type { Context } from '@synkti/core/time';
import { AwsError } from '../../wire/error.ts';
import { placeOf, refuseEnded, refuseMismatch } from './fleet.ts';
import { instanceTags, type Launch, launch } from './launch.ts';
import { addPool, roomIn, shortageMessage } from './pools.ts';
import { bound, newId, poolKey } from './state.ts';
import { resolveTemplate } from './templates.ts';
import type { Ec2Model, InstanceRecord } from './types.ts';

/** EC2's default type. Its pool is added on demand, so that other launches do not select it. */
const DEFAULT_TYPE = { instanceType: 'm1.small', spotPrice: 0.0044, onDemandPrice: 0.044, capacity: null } as const;

/**
 * RunInstances, with the parameters that the emulator supports. Unlike in a fleet, the client token is unique per zone:
 * the same token in two zones launches twice.
 *
 * @throws AwsError, also when there is no capacity.
 */
export function runInstances(model: Ec2Model, request: RunInstancesRequest, ctx: Context): InstanceRecord[] {
  const { ClientToken: token, ...parameters } = request;
  const { MinCount = 0, MaxCount = 0, SubnetId, Placement, LaunchTemplate, InstanceMarketOptions } = parameters;
  const { name: zone, subnetId } = placeOf(model, { SubnetId, AvailabilityZone: Placement?.AvailabilityZone });
  const fingerprint = JSON.stringify(parameters);
  const tokenKey = `run:${zone}:${token}`;
  const earlier = token === undefined ? undefined : model.tokens.get(tokenKey);
  if (earlier !== undefined) {
    refuseMismatch(earlier, fingerprint);
    refuseEnded(model, earlier);
    return earlier.instanceIds.flatMap((id) => model.instances.get(id)?.record ?? []);
  }
  if (MinCount < 1 || MaxCount < MinCount) {
    throw new AwsError('InvalidParameterValue', 'MinCount must be at least 1 and at most MaxCount');
  }
  const template = LaunchTemplate === undefined ? null : resolveTemplate(model, LaunchTemplate);
  const instanceType = request.InstanceType ?? template?.version.data.InstanceType ?? DEFAULT_TYPE.instanceType;
  if (instanceType === DEFAULT_TYPE.instanceType) addPool(model, { ...DEFAULT_TYPE, zone }, ctx);
  const pool = model.pools.get(poolKey(instanceType, zone));
  const capacityType = InstanceMarketOptions?.MarketType === 'spot' ? 'spot' : 'on-demand';
  if (pool === undefined) {
    throw new AwsError('Unsupported', shortageMessage(model, 'Unsupported', instanceType, zone, capacityType));
  }
  const { count: room, code } = roomIn(model, pool, capacityType);
  if (room < MinCount) {
    throw new AwsError(
      code,
      shortageMessage(model, code, instanceType, zone, capacityType),
      code === 'InsufficientInstanceCapacity' ? 500 : 400,
    );
  }
  const what: Launch = {
    instanceType,
    zone,
    subnetId,
    capacityType,
    interruptionBehavior: 'terminate',
    clientToken: token ?? '',
    fleetId: null,
    reservationId: newId('r', ctx.rng),
    template,
    own: request,
  };
  instanceTags(what);
  const records: InstanceRecord[] = [];
  for (let i = 0; i < Math.min(room, MaxCount); i++) {
    try {
      records.push(launch(model, what, ctx));
    } catch (error) {
      if (records.length >= MinCount && error instanceof AwsError) break;
      throw error;
    }
  }
  if (token !== undefined) {
    const instanceIds = records.map(({ instanceId }) => instanceId);
    model.tokens.set(tokenKey, { fingerprint, instanceIds, answer: null });
    bound(model);
  }
  return records;
}
