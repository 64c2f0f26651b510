import type { FleetLaunchTemplateOverridesRequest } from '@aws-sdk/client-ec2';
import type { Context } from '@synkti/core/time';
import { AwsError } from '../../wire/error.ts';
import { lockError, refuseFleet } from './account.ts';
import { instanceTags, launch } from './launch.ts';
import { type Candidate, ranked, roomIn, shortageMessage } from './pools.ts';
import { bound, isEnded, newId, poolKey } from './state.ts';
import { checkTags, tagsFor, tagsIn } from './tags.ts';
import { resolveTemplate } from './templates.ts';
import type { Caller, CapacityType, Ec2Model, FleetAnswer, FleetRequest, TokenRecord, ZoneOptions } from './types.ts';

const MAX_TOTAL = 10_000;
const MAX_OVERRIDES = 300;
/** Resources that an instant fleet can tag. The emulator shows only the tags of the first two. */
const TAGGABLE = ['instance', 'fleet', 'volume', 'network-interface', 'spot-instances-request'];

/** Why a pool launched nothing, or fewer instances than requested. */
interface PoolError {
  readonly code: string;
  readonly message: string;
}

/**
 * CreateFleet of type instant: tries each pool once. A client token launches only once. A repeated call with the same
 * parameters returns the same response; with other parameters, it fails with `IdempotentParameterMismatch`. Pools
 * without capacity are listed in `Errors`.
 *
 * @throws AwsError
 */
export function createFleet(
  model: Ec2Model,
  request: FleetRequest,
  ctx: Context,
  caller: Caller = { role: '', session: '' },
): FleetAnswer {
  const { ClientToken: token, ...parameters } = request;
  if (token !== undefined && !/^[\x21-\x7e]{1,64}$/.test(token)) {
    throw new AwsError('InvalidParameterValue', 'ClientToken must be 1 to 64 ASCII characters');
  }
  const fingerprint = JSON.stringify(parameters);
  const tokenKey = `fleet:${token}${ownerOf(model, caller)}`;
  const earlier = token === undefined ? undefined : model.tokens.get(tokenKey);
  if (earlier !== undefined && !isExempt(model, earlier.fingerprint, fingerprint)) {
    const answer = repeat(model, earlier, fingerprint);
    if (answer !== null) return answer;
  }
  const candidates = checked(model, request);
  refuseFleet(
    model,
    candidates.map(({ instanceType }) => instanceType),
  );
  const fleetId = newId('fleet', ctx.rng);
  // This only validates the tags. In `fill`, invalid ones would become errors of pools instead of failing the call.
  for (const template of new Set(candidates.map((one) => one.template))) {
    instanceTags({ template, own: request, fleetId });
  }
  const parts = targets(request).map((target) => fill(model, request, candidates, { ...target, fleetId }, caller, ctx));
  const answer: FleetAnswer = {
    FleetId: fleetId,
    Instances: parts.flatMap(({ Instances }) => Instances),
    Errors: parts.flatMap(({ Errors }) => Errors),
  };
  const tags = tagsFor(request.TagSpecifications, 'fleet');
  model.fleets.set(fleetId, { fleetId, createTimeMs: ctx.wallMs, request, answer, tags });
  const instanceIds = answer.Instances.flatMap(({ InstanceIds }) => InstanceIds ?? []);
  if (token !== undefined && (instanceIds.length > 0 || model.options.behavior.fleetTokenAfterFailure === 'used')) {
    // A map keeps a key's first position, and `bound` deletes from the start. This makes a reused token the newest.
    model.tokens.delete(tokenKey);
    model.tokens.set(tokenKey, { fingerprint, instanceIds, answer });
  }
  bound(model);
  return answer;
}

/** True if two requests differ only in their zones, and the token therefore does not prevent a second launch. */
function isExempt({ options }: Ec2Model, a: string, b: string): boolean {
  const withoutZones = (fingerprint: string): string =>
    fingerprint.replaceAll(/"(SubnetId|AvailabilityZone)":"[^"]*"/g, '');
  return options.behavior.fleetTokenZones === 'exempt' && a !== b && withoutZones(a) === withoutZones(b);
}

/** Separates equal tokens of callers that do not share them. */
function ownerOf({ options }: Ec2Model, { role, session }: Caller): string {
  const { fleetTokenScope } = options.behavior;
  return fleetTokenScope === 'account' ? '' : ` of ${fleetTokenScope === 'role' ? role : `${role} ${session}`}`;
}

/**
 * Returns the response for a repeated token. @throws AwsError for other parameters, or when the instance has
 * terminated.
 */
function repeat(model: Ec2Model, earlier: TokenRecord, fingerprint: string): FleetAnswer | null {
  refuseMismatch(earlier, fingerprint);
  refuseEnded(model, earlier);
  if (earlier.answer === null || model.options.behavior.fleetTokenRepeat === 'instances') return earlier.answer;
  return { ...earlier.answer, Instances: [], Errors: [] };
}

export function refuseMismatch(earlier: Pick<TokenRecord, 'fingerprint'>, fingerprint: string): void {
  if (earlier.fingerprint !== fingerprint) {
    throw new AwsError(
      'IdempotentParameterMismatch',
      'Arguments on this idempotent request are inconsistent with arguments used in previous request(s).',
    );
  }
}

export function refuseEnded(model: Ec2Model, earlier: TokenRecord): void {
  if (model.options.behavior.fleetTokenAfterTermination === 'instance') return;
  for (const id of earlier.instanceIds) {
    const instance = model.instances.get(id);
    if (instance === undefined || isEnded(instance.record.state)) {
      throw new AwsError('IdempotentInstanceTerminated', `The client token belongs to instance ${id}, which has ended`);
    }
  }
}

const NO_SPOT_ROLE = {
  code: 'AuthFailure.ServiceLinkedRoleCreationNotPermitted',
  message: 'The provided credentials do not have permission to create the service-linked role for EC2 Spot Instances.',
};

/** EC2 creates the role for the first caller that requests spot capacity, if the caller has permission. */
function hasSpotRole({ serviceRoles }: Ec2Model, { canCreateRole }: Caller): boolean {
  const service = 'spot.amazonaws.com';
  if (!serviceRoles.has(service) && (canCreateRole?.(service) ?? true)) serviceRoles.add(service);
  return serviceRoles.has(service);
}

interface Target {
  readonly capacityType: CapacityType;
  readonly count: number;
}

/** Returns the number of instances of each capacity type, without 0. */
export function targets({ TargetCapacitySpecification: target }: FleetRequest): Target[] {
  const { TotalTargetCapacity: total = 0, DefaultTargetCapacityType: usual } = target ?? {};
  const spot = target?.SpotTargetCapacity ?? (usual === 'spot' ? total - (target?.OnDemandTargetCapacity ?? 0) : 0);
  const list: Target[] = [
    { capacityType: 'on-demand', count: target?.OnDemandTargetCapacity ?? total - spot },
    { capacityType: 'spot', count: spot },
  ];
  return list.filter(({ count }) => count > 0);
}

/** Validates the whole request before the first launch. */
function checked(model: Ec2Model, request: FleetRequest): Candidate[] {
  const invalid = (why: string): AwsError => new AwsError('InvalidFleetConfig', why);
  const { LaunchTemplateConfigs: configs = [], TagSpecifications = [], TargetCapacitySpecification: target } = request;
  const total = target?.TotalTargetCapacity ?? 0;
  if (configs.length === 0) throw invalid('A fleet needs at least one launch template');
  if (!Number.isInteger(total) || total < 1 || total > MAX_TOTAL) {
    throw invalid(`TotalTargetCapacity must be from 1 to ${MAX_TOTAL}`);
  }
  if ((target?.SpotTargetCapacity ?? 0) + (target?.OnDemandTargetCapacity ?? 0) > total) {
    throw invalid('SpotTargetCapacity and OnDemandTargetCapacity are more than TotalTargetCapacity');
  }
  for (const { ResourceType = '', Tags } of TagSpecifications) {
    if (!TAGGABLE.includes(ResourceType)) {
      throw new AwsError('InvalidParameterValue', `'${ResourceType}' is not a valid taggable resource type of a fleet`);
    }
    checkTags(tagsIn(Tags), false);
  }
  const candidates: Candidate[] = [];
  const subnetOfZone = new Map<string, string>();
  const seen = new Set<string>();
  for (const { LaunchTemplateSpecification = {}, Overrides = [] } of configs) {
    const template = resolveTemplate(model, LaunchTemplateSpecification);
    if (Overrides.length > MAX_OVERRIDES) throw invalid(`A fleet has at most ${MAX_OVERRIDES} overrides`);
    for (const override of Overrides.length > 0 ? Overrides : [{}]) {
      const { InstanceType: instanceType = template.version.data.InstanceType } = override;
      if (instanceType === undefined) {
        throw invalid('An override has no instance type, and neither has its launch template');
      }
      const { name: zone, subnetId } = placeOf(model, override);
      if ((subnetOfZone.get(zone) ?? subnetId) !== subnetId) {
        throw invalid(`A fleet cannot have two subnets of one Availability Zone (${zone})`);
      }
      subnetOfZone.set(zone, subnetId);
      const key = poolKey(instanceType, zone);
      if (seen.has(key)) throw invalid(`Two overrides have instance type ${instanceType} in ${zone}`);
      seen.add(key);
      const source = { LaunchTemplateSpecification, Overrides: override };
      candidates.push({ template, source, instanceType, zone, subnetId, pool: model.pools.get(key) ?? null });
    }
  }
  return candidates;
}

/** Returns the zone and subnet of a launch. The default is the first zone. @throws AwsError */
export function placeOf(
  { subnets }: Ec2Model,
  where: Pick<FleetLaunchTemplateOverridesRequest, 'SubnetId' | 'AvailabilityZone'>,
): ZoneOptions {
  const { SubnetId, AvailabilityZone } = where;
  const found = subnets.find(
    ({ name, subnetId }) => (SubnetId ?? subnetId) === subnetId && (AvailabilityZone ?? name) === name,
  );
  if (found !== undefined) return found;
  if (SubnetId !== undefined && !subnets.some(({ subnetId }) => subnetId === SubnetId)) {
    throw new AwsError('InvalidSubnetID.NotFound', `The subnet ID '${SubnetId}' does not exist`);
  }
  throw new AwsError('InvalidParameterValue', `Invalid availability zone: [${AvailabilityZone ?? ''}]`);
}

/**
 * EC2 lists this error for the pools that a failed fleet did not try, beside the real error. Public responses show it
 * beside throttling and beside a missing role for spot. The emulator tries all pools, and adds it to every failure.
 */
export const UNFULFILLABLE: PoolError = {
  code: 'UnfulfillableCapacity',
  message: 'The fleet could not be fulfilled with the configuration of its request.',
};

/** Launches the instances of one capacity type. */
function fill(
  model: Ec2Model,
  request: FleetRequest,
  candidates: readonly Candidate[],
  { capacityType, count, fleetId }: Target & { readonly fleetId: string },
  caller: Caller,
  ctx: Context,
): Pick<FleetAnswer, 'Instances' | 'Errors'> {
  const options = (capacityType === 'spot' ? request.SpotOptions : request.OnDemandOptions) ?? {};
  const errors = new Map(refusals(model, candidates, capacityType, options.MinTargetCapacity, caller));
  const launched = new Map<Candidate, string[]>();
  for (let left = count; left > 0;) {
    const order = ranked(model, candidates, capacityType, options.AllocationStrategy ?? 'lowest-price');
    const best = order.find((candidate) => !errors.has(candidate));
    if (best === undefined) break;
    const shortage = shortageOf(model, best, capacityType);
    if (shortage !== null) {
      errors.set(best, shortage);
      continue;
    }
    try {
      const { instanceId } = launch(
        model,
        {
          ...best,
          capacityType,
          interruptionBehavior: request.SpotOptions?.InstanceInterruptionBehavior ?? 'terminate',
          clientToken: request.ClientToken ?? '',
          fleetId,
          reservationId: newId('r', ctx.rng),
          own: { ...request, BlockDeviceMappings: best.source.Overrides.BlockDeviceMappings },
        },
        ctx,
      );
      launched.set(best, [...(launched.get(best) ?? []), instanceId]);
      left--;
    } catch (error) {
      if (!(error instanceof AwsError)) throw error;
      errors.set(best, error);
    }
  }
  const [first] = errors;
  const isPadded = launched.size === 0 && first !== undefined && first[1].code !== UNFULFILLABLE.code;
  return {
    Errors: [...errors, ...(isPadded ? [[first[0], UNFULFILLABLE] as const] : [])].map(
      ([{ source }, { code, message }]) => ({
        LaunchTemplateAndOverrides: source,
        Lifecycle: capacityType,
        ErrorCode: code,
        ErrorMessage: message,
      }),
    ),
    Instances: [...launched].map(([{ source, instanceType }, InstanceIds]) => ({
      LaunchTemplateAndOverrides: source,
      Lifecycle: capacityType,
      InstanceIds,
      InstanceType: instanceType,
    })),
  };
}

/** Returns an error for each pool if nothing can be launched. */
function refusals(
  model: Ec2Model,
  candidates: readonly Candidate[],
  capacityType: CapacityType,
  minimum: number | undefined,
  caller: Caller,
): [Candidate, PoolError][] {
  const { launchDenial } = caller;
  if (capacityType === 'spot' && !hasSpotRole(model, caller)) return candidates.map((one) => [one, NO_SPOT_ROLE]);
  if (launchDenial !== undefined) {
    return candidates.map((one) => [one, shortageOf(model, one, capacityType) ?? launchDenial]);
  }
  if (minimum === undefined || room(model, candidates, capacityType) >= minimum) return [];
  const message = `There is no capacity for the minimum of ${minimum}`;
  return candidates.map((one) => [one, { ...UNFULFILLABLE, message }]);
}

/** Returns why a pool cannot launch another instance; null when it can. */
function shortageOf(
  model: Ec2Model,
  { pool, source, instanceType, zone }: Candidate,
  capacityType: CapacityType,
): PoolError | null {
  const locked = lockError(model, instanceType, capacityType);
  if (locked !== null) return locked;
  const { count, code } = pool === null ? { count: 0, code: 'Unsupported' } : roomIn(model, pool, capacityType);
  if (count === 0) return { code, message: shortageMessage(model, code, instanceType, zone, capacityType) };
  const maxPrice = Number(source.Overrides.MaxPrice ?? Number.POSITIVE_INFINITY);
  if (pool === null || capacityType !== 'spot' || maxPrice >= pool.spotPrice) return null;
  const message = `Your Spot request price of ${maxPrice} is lower than the minimum required Spot request fulfillment price of ${pool.spotPrice}.`;
  return { code: 'SpotMaxPriceTooLow', message };
}

function room(model: Ec2Model, candidates: readonly Candidate[], capacityType: CapacityType): number {
  return candidates.reduce((sum, { pool }) => sum + (pool === null ? 0 : roomIn(model, pool, capacityType).count), 0);
}
