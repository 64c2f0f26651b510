/** Reads CloudFormation stacks, and finds out why an operation failed. */
import {
  type CloudFormationClient,
  DescribeStackEventsCommand,
  DescribeStacksCommand,
  ListStackResourcesCommand,
  type Stack,
  type StackEvent,
  type StackResourceSummary,
} from '@aws-sdk/client-cloudformation';
import { classify } from '@synkti/aws/errors';
import { allOf } from '@synkti/aws/pages';

const MAX_EVENT_PAGES = 20;

export type Outputs = Readonly<Record<string, string>>;
/** The event that has created each resource, by logical ID. */
export type Resources = ReadonlyMap<string, StackEvent>;

/** Finds a stack by name or ARN. A deleted stack is found only by its ARN. Null: not found. */
export async function findStack(cloudformation: CloudFormationClient, id: string): Promise<Stack | null> {
  try {
    const { Stacks } = await cloudformation.send(new DescribeStacksCommand({ StackName: id }));
    return Stacks?.[0] ?? null;
  } catch (error) {
    if (/does not exist/.test(classify(error).message)) return null;
    throw error;
  }
}

/** Returns all stacks of the Region that are not deleted. */
export const listStacks = (cloudformation: CloudFormationClient): Promise<Stack[]> =>
  allOf(
    (NextToken) => cloudformation.send(new DescribeStacksCommand({ NextToken })),
    ({ Stacks = [] }) => Stacks,
  );

export const stackResources = (cloudformation: CloudFormationClient, id: string): Promise<StackResourceSummary[]> =>
  allOf(
    (NextToken) => cloudformation.send(new ListStackResourcesCommand({ StackName: id, NextToken })),
    ({ StackResourceSummaries = [] }) => StackResourceSummaries,
  );

/** @param id the name or the ARN of a stack. */
export const nameOf = (id: string): string => id.split('/')[1] ?? id;

export const tagsOf = (stack: Stack | null): Readonly<Record<string, string>> =>
  Object.fromEntries((stack?.Tags ?? []).map(({ Key, Value }) => [Key ?? '', Value ?? '']));

export const outputsOf = (stack: Stack): Outputs =>
  Object.fromEntries((stack.Outputs ?? []).map(({ OutputKey, OutputValue }) => [OutputKey ?? '', OutputValue ?? '']));

/** `deleting` and `deleted` also cover deletions by others. */
type StackStage = 'creating' | 'ready' | 'failed' | 'deleting' | 'deleted' | 'stuck';

/** Maps the documented statuses, and unknown ones by their suffix. A stack that was not found has no status. */
export function stageOf(status: string | undefined): StackStage {
  if (status === undefined || status === 'DELETE_COMPLETE') return 'deleted';
  if (status === 'CREATE_COMPLETE') return 'ready';
  if (status === 'DELETE_FAILED') return 'stuck';
  if (status === 'DELETE_IN_PROGRESS') return 'deleting';
  // The reconciler or a user updated the stack, so it exists.
  if (status.startsWith('UPDATE_') || status.startsWith('IMPORT_')) return 'ready';
  if (status.startsWith('ROLLBACK_') || status.endsWith('_FAILED')) return 'failed';
  return 'creating';
}

/** Returns at most the newest 2,000 events, oldest first. */
export async function stackEvents(cloudformation: CloudFormationClient, id: string): Promise<StackEvent[]> {
  const found: StackEvent[] = [];
  let NextToken: string | undefined;
  for (let page = 0; page < MAX_EVENT_PAGES; page++) {
    const answer = await cloudformation.send(new DescribeStackEventsCommand({ StackName: id, NextToken }));
    found.push(...(answer.StackEvents ?? []));
    NextToken = answer.NextToken;
    if (NextToken === undefined) break;
  }
  return found.reverse();
}

/** Returns the events of the last creation, update, or deletion. @param events oldest first */
export function lastOperation(events: readonly StackEvent[]): StackEvent[] {
  const start = events.findLastIndex(({ ResourceStatusReason }) => ResourceStatusReason === 'User Initiated');
  return events.slice(Math.max(0, start));
}

const isOfStack = ({ ResourceType }: StackEvent): boolean => ResourceType === 'AWS::CloudFormation::Stack';

/** Returns the failure that caused the others. @param events oldest first. Null: no failure */
export function firstFailure(events: readonly StackEvent[]): StackEvent | null {
  const failures = events.filter(({ ResourceStatus = '' }) => ResourceStatus.endsWith('_FAILED'));
  // CloudFormation cancels other operations after a failure.
  const isConsequence = ({ ResourceStatusReason = '' }: StackEvent): boolean =>
    /^Resource (creation|update|deletion) cancel/i.test(ResourceStatusReason);
  return failures.find((event) => !isConsequence(event) && !isOfStack(event)) ?? failures[0] ?? null;
}

/** Describes the failure that caused the others. @param events oldest first. Null: no failure */
export function failureText(events: readonly StackEvent[]): string | null {
  const cause = firstFailure(events);
  if (cause === null) return null;
  const reason = (cause.ResourceStatusReason ?? '').replace(/\s+/g, ' ').trim().replace(/\.$/, '');
  return `${cause.LogicalResourceId} (${cause.ResourceType})${reason === '' ? '' : `: ${reason}`}`;
}

/** Returns the existing resources, without the stack itself. @param events oldest first */
export function existingResources(events: readonly StackEvent[]): Resources {
  const found = new Map<string, StackEvent>();
  for (const event of events.filter((one) => !isOfStack(one))) {
    if (event.ResourceStatus === 'CREATE_COMPLETE') found.set(event.LogicalResourceId ?? '', event);
    else if (event.ResourceStatus === 'DELETE_COMPLETE') found.delete(event.LogicalResourceId ?? '');
  }
  return found;
}

export const bucketIn = (resources: Resources): string | null =>
  [...resources.values()].find(({ ResourceType }) => ResourceType === 'AWS::S3::Bucket')?.PhysicalResourceId ?? null;
