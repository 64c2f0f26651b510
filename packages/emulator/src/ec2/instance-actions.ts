import {
  DescribeInstanceStatusCommand,
  DescribeInstancesCommand,
  GetConsoleOutputCommand,
  type InstanceStatus,
  type Reservation,
  RunInstancesCommand,
  type RunInstancesRequest,
  TerminateInstancesCommand,
} from '@aws-sdk/client-ec2';
import { action, type Output, oneOf, pick, plain, required, supported, whole } from '../wire/action.ts';
import { AwsError, missingParameter } from '../wire/error.ts';
import type { QueryAction } from '../wire/query-service.ts';
import { type Ec2Host, encryptVolumes } from './host.ts';
import { refuseByPolicy } from './model/account.ts';
import { describe, describeStatus, type StatusRecord } from './model/describe.ts';
import { terminate } from './model/life.ts';
import { runInstances } from './model/run.ts';
import { stateOutput } from './model/state.ts';
import { checkTagSpecifications } from './model/tags.ts';
import { metadataOf } from './model/templates.ts';
import type { InstanceRecord } from './model/types.ts';
import { instanceOutput } from './output.ts';

/** EC2 keeps the end of the output. */
const CONSOLE_BYTES = 65_536;

export function instanceActions(host: Ec2Host): [string, QueryAction][] {
  const { model } = host;
  const reservation = (records: readonly InstanceRecord[]): Output<Reservation> => ({
    ReservationId: records[0]?.reservationId,
    OwnerId: model.options.accountId,
    Groups: [],
    Instances: records.map((record) => instanceOutput(record, model)),
  });
  return [
    action(RunInstancesCommand, (input, { principal }) => {
      const request = runRequestIn(input);
      refuseByPolicy(
        model,
        'RunInstances',
        request.InstanceMarketOptions?.MarketType === 'spot' ? 'spot' : 'on-demand',
      );
      return () => {
        const records = runInstances(model, request, host.context());
        encryptVolumes(
          host,
          principal,
          records.map(({ instanceId }) => instanceId),
        );
        host.changed();
        return reservation(records);
      };
    }),
    action(DescribeInstancesCommand, (query) => {
      const { items, NextToken } = describe(model, query, host.context());
      const ids = new Set(items.map(({ reservationId }) => reservationId));
      const ofReservation = (id: string) => items.filter(({ reservationId }) => reservationId === id);
      return { Reservations: [...ids].map((id) => reservation(ofReservation(id))), NextToken };
    }),
    action(DescribeInstanceStatusCommand, (query) => {
      const { items, NextToken } = describeStatus(model, query, host.context());
      return { InstanceStatuses: items.map(statusOutput), NextToken };
    }),
    action(GetConsoleOutputCommand, (input) => {
      const InstanceId = required(input, 'InstanceId');
      plain(input.Latest);
      describe(model, { InstanceIds: [InstanceId] }, host.context());
      const output = Buffer.from(host.consoleOf?.(InstanceId) ?? '').subarray(-CONSOLE_BYTES);
      return { InstanceId, Timestamp: new Date(host.context().wallMs), Output: output.toString('base64') };
    }),
    action(TerminateInstancesCommand, ({ InstanceIds = [], Force: _force, SkipOsShutdown }) => {
      if (InstanceIds.length === 0) throw missingParameter('InstanceId');
      return () => {
        const TerminatingInstances = terminate(model, InstanceIds, host.context(), SkipOsShutdown === true);
        host.changed();
        return { TerminatingInstances };
      };
    }),
  ];
}

function runRequestIn(input: RunInstancesRequest): RunInstancesRequest {
  const { InstanceMarketOptions: market = {}, Placement = {} } = input;
  const { SpotOptions: spot = {} } = market;
  const MinCount = whole(input, 'MinCount', 1, 1000);
  const MaxCount = whole(input, 'MaxCount', 1, 1000);
  if (MinCount === undefined || MaxCount === undefined) throw missingParameter('MinCount and MaxCount');
  supported(spot, 'SpotInstanceType', ['one-time']);
  const interruptionBehavior = oneOf(spot, 'InstanceInterruptionBehavior', ['terminate', 'stop', 'hibernate']);
  if (interruptionBehavior === 'stop' || interruptionBehavior === 'hibernate') {
    throw new AwsError(
      'InvalidParameterCombination',
      `The request with type 'one-time' is not supported when instanceInterruptionBehavior is set to '${interruptionBehavior}'.`,
    );
  }
  // Check them before they are copied, so that messages contain the full name of a parameter.
  checkTagSpecifications(input.TagSpecifications);
  metadataOf(input.MetadataOptions);
  // These have no effect on machines that are processes. They are read, because an unread parameter is rejected.
  const { Monitoring, CreditSpecification, EbsOptimized, DisableApiTermination } = input;
  plain([Monitoring, CreditSpecification, EbsOptimized, DisableApiTermination]);
  return {
    BlockDeviceMappings: plain(input.BlockDeviceMappings),
    MinCount,
    MaxCount,
    Placement: pick(Placement, 'AvailabilityZone'),
    InstanceMarketOptions: { MarketType: supported(market, 'MarketType', ['spot']) },
    ...pick(input, 'ClientToken', 'LaunchTemplate', 'InstanceType', 'SubnetId', 'TagSpecifications'),
    ...pick(input, 'ImageId', 'KeyName', 'UserData', 'SecurityGroupIds', 'IamInstanceProfile', 'MetadataOptions'),
  };
}

function statusOutput({ status, instanceId, zone, state, maintenance }: StatusRecord): Output<InstanceStatus> {
  const detail = status === 'ok' ? 'passed' : status === 'impaired' ? 'failed' : 'initializing';
  const isRunning = status !== 'not-applicable';
  const check = { Status: status, Details: isRunning ? [{ Name: 'reachability', Status: detail }] : [] };
  return {
    InstanceId: instanceId,
    AvailabilityZone: zone,
    InstanceState: stateOutput(state),
    SystemStatus: check,
    InstanceStatus: check,
    // An instance that does not run has no volume check.
    AttachedEbsStatus: isRunning ? check : null,
    Events: maintenance,
  };
}
