/** CloudFormation's API for stacks.ts. It lacks change sets, stack sets, and drift detection. */
import {
  CancelUpdateStackCommand,
  CreateStackCommand,
  DeleteStackCommand,
  DescribeStackEventsCommand,
  DescribeStackResourcesCommand,
  DescribeStacksCommand,
  GetTemplateCommand,
  ListStackResourcesCommand,
  ListStacksCommand,
  type Stack,
  UpdateStackCommand,
} from '@aws-sdk/client-cloudformation';
import { isObject } from '../json.ts';
import type { AwsEmulator } from '../types.ts';
import { action, type Output, required } from '../wire/action.ts';
import { AwsError } from '../wire/error.ts';
import { queryService } from '../wire/query-service.ts';
import type { Principal, Service } from '../wire/service.ts';
import { checkMode, requestOf } from './stack-input.ts';
import type { StackEvent, StackRecord } from './stack-record.ts';
import type { Stacks } from './stacks.ts';

interface CloudformationOptions {
  readonly stacks: Stacks;
  readonly cloud: () => AwsEmulator;
}

const EVENTS_A_PAGE = 100;

export function cloudformationService({ stacks, cloud }: CloudformationOptions): Service {
  const find = (name: string, message: string): StackRecord => {
    const record = stacks.find(name);
    if (record === null) throw new AwsError('ValidationError', message);
    return record;
  };
  return queryService({
    name: 'cloudformation',
    protocol: 'query',
    namespace: 'http://cloudformation.amazonaws.com/doc/2010-05-15/',
    workaround: (name) =>
      name.endsWith('ChangeSet') ? 'To do without change sets, give cdk deploy --method=direct.' : null,
    actions: new Map([
      action(CreateStackCommand, (input) => {
        const request = requestOf(input, cloud(), null);
        return async () => ({ StackId: stacks.create(await request()) });
      }),
      action(UpdateStackCommand, (input) => {
        const name = required(input, 'StackName');
        const request = requestOf(input, cloud(), find(name, `Stack [${name}] does not exist`).request);
        return async () => ({ StackId: stacks.update(name, await request()) });
      }),
      action(CancelUpdateStackCommand, (input) => {
        const { ClientRequestToken: _ } = input;
        const name = required(input, 'StackName');
        const record = find(name, `Stack [${name}] does not exist`);
        return () => {
          stacks.cancelUpdate(record);
          return {};
        };
      }),
      action(DeleteStackCommand, (input, { principal }) => {
        const { RoleARN: roleArn = null, ClientRequestToken: _, RetainResources } = input;
        checkMode(input);
        const name = required(input, 'StackName');
        return () => {
          stacks.delete(name, roleOf(principal), roleArn, RetainResources);
          return {};
        };
      }),
      action(DescribeStacksCommand, ({ StackName: name, NextToken: _ }) => {
        // A stack that was not created through this API has only a status.
        const status = stacks.find(name ?? '') === null ? cloud().stackStatuses.get(name ?? '') : undefined;
        if (status !== undefined) return { Stacks: [{ StackId: name, StackStatus: status() }] };
        const found =
          name === undefined
            ? stacks.list().filter(({ status }) => status !== 'DELETE_COMPLETE')
            : [find(name, `Stack with id ${name} does not exist`)];
        return { Stacks: found.map(stackOutput) };
      }),
      action(GetTemplateCommand, (input) => {
        // The emulator has no transforms, so both stages are the same.
        const { TemplateStage: _ } = input;
        const name = required(input, 'StackName');
        const { request } = find(name, `Stack with id ${name} does not exist`);
        return { TemplateBody: request.templateText, StagesAvailable: ['Original', 'Processed'] };
      }),
      action(ListStacksCommand, ({ StackStatusFilter: wanted = [], NextToken: _ }) => {
        const found = stacks.list().filter(({ status }) => wanted.length === 0 || wanted.includes(status));
        return { StackSummaries: found.map(stackOutput) };
      }),
      action(DescribeStackEventsCommand, (input) => {
        const from = Number(input.NextToken ?? 0);
        const name = required(input, 'StackName');
        const record = find(name, `Stack [${name}] does not exist`);
        if (!Number.isSafeInteger(from) || from < 0) throw new AwsError('ValidationError', 'NextToken is not valid');
        const to = from + EVENTS_A_PAGE;
        return {
          StackEvents: record.events
            .toReversed()
            .slice(from, to)
            .map((event) => eventOutput(record, event)),
          NextToken: to < record.events.length ? String(to) : undefined,
        };
      }),
      action(ListStackResourcesCommand, (input) => {
        const from = Number(input.NextToken ?? 0);
        const name = required(input, 'StackName');
        const record = find(name, `Stack with id ${name} does not exist`);
        const to = from + EVENTS_A_PAGE;
        return {
          StackResourceSummaries: [...record.resources.values()].slice(from, to).map((event) => ({
            LogicalResourceId: event.logicalId,
            PhysicalResourceId: event.physicalId,
            ResourceType: event.type,
            ResourceStatus: event.status,
            ResourceStatusReason: event.reason,
            LastUpdatedTimestamp: new Date(event.atMs),
          })),
          NextToken: to < record.resources.size ? String(to) : undefined,
        };
      }),
      action(DescribeStackResourcesCommand, (input) => {
        const { LogicalResourceId: wanted } = input;
        const name = required(input, 'StackName');
        const record = find(name, `Stack with id ${name} does not exist`);
        const found = [...record.resources.values()].filter(({ logicalId }) => logicalId === (wanted ?? logicalId));
        return { StackResources: found.map((event) => eventOutput(record, event)) };
      }),
    ]),
  });
}

/** Null for a user, who may delete stacks that users deployed. */
const roleOf = (principal: Principal): string | null =>
  principal.kind === 'user' || principal.kind === 'session' ? null : principal.roleArn;

function stackOutput(record: StackRecord): Output<Stack> {
  const { request, id, name, createdMs, updatedMs, deletedMs, status, reason } = record;
  const { Description } = request.template;
  return {
    StackId: id,
    StackName: name,
    Description: typeof Description === 'string' ? Description : undefined,
    Parameters: request.shownParameters,
    CreationTime: new Date(createdMs),
    LastUpdatedTime: updatedMs === null ? undefined : new Date(updatedMs),
    DeletionTime: deletedMs === null ? undefined : new Date(deletedMs),
    StackStatus: status,
    StackStatusReason: reason,
    DisableRollback: false,
    TimeoutInMinutes: request.timeoutMinutes,
    Capabilities: request.capabilities,
    RoleARN: request.roleArn,
    Tags: request.tags,
    Outputs: outputsOf(record),
    NotificationARNs: [],
    EnableTerminationProtection: false,
    DriftInformation: { StackDriftStatus: 'NOT_CHECKED' },
  };
}

function outputsOf({ request, stack, status }: StackRecord): Output<Stack>['Outputs'] {
  if (stack === null || status === 'CREATE_IN_PROGRESS') return [];
  const declared = request.template.Outputs;
  return Object.entries(stack.outputs()).map(([OutputKey, OutputValue]) => {
    const output = isObject(declared) ? declared[OutputKey] : undefined;
    const { Description, Export } = isObject(output) ? output : {};
    const name = isObject(Export) ? Export.Name : undefined;
    return {
      OutputKey,
      OutputValue,
      Description: typeof Description === 'string' ? Description : undefined,
      ExportName: typeof name === 'string' ? name : undefined,
    };
  });
}

/** For an event, or for a resource with its latest event. */
const eventOutput = ({ id, name }: StackRecord, event: StackEvent) => ({
  StackId: id,
  StackName: name,
  EventId: event.eventId,
  LogicalResourceId: event.logicalId,
  PhysicalResourceId: event.physicalId,
  ResourceType: event.type,
  Timestamp: new Date(event.atMs),
  ResourceStatus: event.status,
  ResourceStatusReason: event.reason,
  ClientRequestToken: event.token,
  DriftInformation: { StackResourceDriftStatus: 'NOT_CHECKED' },
});
