import {
  CreateFleetCommand,
  type CreateFleetRequest,
  DescribeFleetsCommand,
  type FleetData,
  type FleetLaunchTemplateConfigRequest,
  SpotAllocationStrategy,
} from '@aws-sdk/client-ec2';
import { action, type Output, oneOf, pick, plain, refuseDryRun, required, supported, whole } from '../wire/action.ts';
import { AwsError, invalidValue, unsupportedValue } from '../wire/error.ts';
import type { QueryAction } from '../wire/query-service.ts';
import { type Principal, sessionOf } from '../wire/service.ts';
import { type Ec2Host, encryptVolumes } from './host.ts';
import { refuseByPolicy } from './model/account.ts';
import { named, page } from './model/describe.ts';
import { createFleet, UNFULFILLABLE } from './model/fleet.ts';
import { checkTagSpecifications } from './model/tags.ts';
import { templateOf } from './model/templates.ts';
import type { Caller, Ec2Model, Fleet, FleetRequest } from './model/types.ts';
import { tagsOutput } from './output.ts';

/** AWS does not document this limit. The figure is Karpenter's, whose users have met it. */
const MAX_FLEET_BYTES = 145_000;

export function fleetActions(host: Ec2Host): [string, QueryAction][] {
  const { model } = host;
  return [
    action(CreateFleetCommand, (input, { principal, launchDenial, body }) => {
      if (body.length > MAX_FLEET_BYTES)
        throw new AwsError('InvalidInput', 'The payload for the body of the request is too large.');
      refuseByPolicy(model, 'CreateFleet', 'spot');
      // EC2 checks only the permissions of a dry run, so it ends here, before a missing template could fail it.
      refuseDryRun(input);
      const request = fleetRequestIn(model, input);
      return () => {
        const caller = { ...callerOf(principal, host), ...(launchDenial && { launchDenial }) };
        const answer = createFleet(model, request, host.context(), caller);
        encryptVolumes(
          host,
          principal,
          answer.Instances.flatMap(({ InstanceIds }) => InstanceIds ?? []),
        );
        host.changed();
        // `UnfulfillableCapacity` accompanies every failure, and would hide the real cause, such as a quota.
        const cause = answer.Errors.findLast(({ ErrorCode }) => ErrorCode !== UNFULFILLABLE.code);
        const error = answer.Instances.length === 0 ? (cause ?? answer.Errors.at(-1)) : undefined;
        if (error !== undefined) host.launchFailed?.(error.ErrorCode ?? '', error.ErrorMessage ?? '');
        return answer;
      };
    }),
    action(DescribeFleetsCommand, (input) => {
      const { FleetIds = [] } = input;
      // Instant fleets are visible only to callers that specify their ID.
      const all = FleetIds.length === 0 ? [] : [...model.fleets.values()];
      const found = named(all, FleetIds, 'fleetId', ['InvalidFleetId.NotFound', 'The FleetId(s) ? do not exist.']);
      const fields = { type: () => ['instant'], 'fleet-state': () => ['active'] };
      const { items, NextToken } = page(found, input, { fewest: 1, fields });
      return { Fleets: items.map(fleetOutput), NextToken };
    }),
  ];
}

/** Depending on the configured behavior, all sessions of a role share client tokens, or each session has its own. */
function callerOf(principal: Principal, { canCreateRole }: Ec2Host): Caller {
  if (principal.kind === 'user') return { role: 'user', session: principal.accessKeyId };
  const { roleArn } = principal;
  return {
    role: roleArn,
    session: sessionOf(principal),
    canCreateRole: (service) => canCreateRole(principal, service),
  };
}

function fleetRequestIn(model: Ec2Model, input: CreateFleetRequest): FleetRequest {
  if (supported(input, 'Type', ['instant']) === undefined) throw unsupportedValue('Type', 'maintain', ['instant']);
  const { SpotOptions: spot = {}, OnDemandOptions: onDemand = {}, LaunchTemplateConfigs: configs = [] } = input;
  const target = required(input, 'TargetCapacitySpecification');
  checkTagSpecifications(input.TagSpecifications);
  return {
    ClientToken: input.ClientToken,
    LaunchTemplateConfigs: configs.map((config) => configIn(model, config)),
    TargetCapacitySpecification: {
      TotalTargetCapacity: whole(target, 'TotalTargetCapacity', 0, 10_000) ?? required(target, 'TotalTargetCapacity'),
      SpotTargetCapacity: whole(target, 'SpotTargetCapacity', 0, 10_000),
      OnDemandTargetCapacity: whole(target, 'OnDemandTargetCapacity', 0, 10_000),
      DefaultTargetCapacityType: supported(target, 'DefaultTargetCapacityType', ['spot', 'on-demand']) ?? 'on-demand',
      TargetCapacityUnitType: supported(target, 'TargetCapacityUnitType', ['units']),
    },
    SpotOptions: {
      AllocationStrategy: oneOf(spot, 'AllocationStrategy', Object.values(SpotAllocationStrategy)),
      InstanceInterruptionBehavior: oneOf(spot, 'InstanceInterruptionBehavior', ['terminate', 'stop', 'hibernate']),
      MinTargetCapacity: whole(spot, 'MinTargetCapacity', 1, 10_000),
    },
    OnDemandOptions: {
      AllocationStrategy: oneOf(onDemand, 'AllocationStrategy', ['lowest-price', 'prioritized']),
      MinTargetCapacity: whole(onDemand, 'MinTargetCapacity', 1, 10_000),
    },
    TagSpecifications: plain(input.TagSpecifications),
  };
}

function configIn(model: Ec2Model, config: FleetLaunchTemplateConfigRequest): FleetLaunchTemplateConfigRequest {
  const { LaunchTemplateSpecification: template = {}, Overrides = [] } = config;
  const { templateId } = templateOf(model, template.LaunchTemplateId, template.LaunchTemplateName);
  return {
    LaunchTemplateSpecification: { LaunchTemplateId: templateId, Version: required(template, 'Version') },
    Overrides: Overrides.map((one) => {
      if (one.InstanceType !== undefined && 'InstanceRequirements' in one) {
        throw new AwsError(
          'InvalidParameterValue',
          'You can specify either InstanceRequirements or InstanceType, but not both. Remove either InstanceRequirements or InstanceType, and try again.',
        );
      }
      checkPrice(one.MaxPrice);
      atLeast0('Priority', one.Priority ?? 0);
      return pick(one, 'InstanceType', 'SubnetId', 'AvailabilityZone', 'Priority', 'MaxPrice', 'BlockDeviceMappings');
    }),
  };
}

/** EC2 requires a price above $0.001. */
function checkPrice(text = '1'): void {
  const price = text.trim() === '' ? Number.NaN : Number(text);
  atLeast0('MaxPrice', price);
  if (price <= 0.001) throw invalidValue('MaxPrice', text, 'It must be more than 0.001.');
}

function atLeast0(name: string, value: number): void {
  if (!(Number.isFinite(value) && value >= 0)) {
    throw invalidValue(name, String(value), 'Expected a number of at least 0.');
  }
}

function fleetOutput({ createTimeMs, request, answer, tags }: Fleet): Output<FleetData> {
  const launched = (capacityType?: 'on-demand'): number =>
    answer.Instances.filter(({ Lifecycle }) => (capacityType ?? Lifecycle) === Lifecycle).flatMap(
      ({ InstanceIds }) => InstanceIds ?? [],
    ).length;
  return {
    ...request,
    ...answer,
    CreateTime: new Date(createTimeMs),
    FleetState: 'active',
    ActivityStatus: answer.Errors.length > 0 ? 'error' : 'fulfilled',
    Type: 'instant',
    FulfilledCapacity: launched(),
    FulfilledOnDemandCapacity: launched('on-demand'),
    Tags: tagsOutput(tags),
  };
}
