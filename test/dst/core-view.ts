/** Translates between the core's types and those of the emulator's EC2 model, as `aws/` does for the real EC2. */
import { fleetInput } from '@synkti/aws/ec2';
import type { LaunchRequest, LaunchResponse, NodeView } from '@synkti/core/cloud/calls';
import { readNodeTags } from '@synkti/core/cloud/tags';
import type { WallMs } from '@synkti/core/time';
import type { FleetAnswer, FleetRequest, InstanceRecord } from '@synkti/emulator/test/internals';

/** Builds the CreateFleet request that `aws/` sends, for hosts that call the model of EC2 directly. */
export function fleetRequestOf(launch: LaunchRequest): FleetRequest {
  const { ClientToken, LaunchTemplateConfigs, TargetCapacitySpecification, TagSpecifications, ...rest } =
    fleetInput(launch);
  // The model compares repeated requests as text, so the order is that of the emulator's own parser.
  const { SpotOptions = {}, OnDemandOptions = {} } = rest;
  return {
    ClientToken,
    LaunchTemplateConfigs,
    TargetCapacitySpecification,
    SpotOptions,
    OnDemandOptions,
    TagSpecifications,
  };
}

/** `kindOf` classifies AWS's error codes. The emulator does not decide how its callers classify them. */
export function launchAnswerOf(
  launch: LaunchRequest,
  response: FleetAnswer,
  kindOf: (code: string) => LaunchResponse['errors'][number]['kind'],
): LaunchResponse {
  return {
    instanceIds: response.Instances.flatMap(({ InstanceIds }) => InstanceIds ?? []),
    errors: response.Errors.map(({ ErrorCode, ErrorMessage, LaunchTemplateAndOverrides }) => {
      const { InstanceType, SubnetId } = LaunchTemplateAndOverrides?.Overrides ?? {};
      return {
        kind: kindOf(ErrorCode ?? ''),
        code: ErrorCode ?? '',
        message: ErrorMessage ?? '',
        instanceType: InstanceType ?? null,
        zone: launch.overrides.find(({ subnetId }) => subnetId === SubnetId)?.zone ?? null,
      };
    }),
  };
}

export function nodeViewOf(record: InstanceRecord, nowMs: WallMs, statusOk: boolean | null = null): NodeView {
  return {
    instanceId: record.instanceId,
    state: record.state,
    statusOk,
    privateIp: record.privateIp,
    subnetId: record.subnetId,
    zone: record.zone,
    instanceType: record.instanceType,
    lifecycle: record.lifecycle,
    launchTimeMs: record.launchTimeMs,
    ...readNodeTags(record.tags, nowMs),
    endReason: record.stateReason?.Code ?? null,
  };
}
