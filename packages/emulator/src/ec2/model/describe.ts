import type { DescribeInstanceStatusRequest, DescribeInstancesRequest } from '@aws-sdk/client-ec2';
import type { Context } from '@synkti/core/time';
import { AwsError } from '../../wire/error.ts';
import { type FilterFields, matcher } from './filter.ts';
import { seenMs, stateOutput, visibleInstance, visibleRecord } from './state.ts';
import type { Ec2Model, InstanceRecord } from './types.ts';

/** Members of all Describe calls. */
type Query = Pick<DescribeInstanceStatusRequest, 'Filters' | 'MaxResults' | 'NextToken'>;

interface Page<T> {
  readonly items: readonly T[];
  readonly NextToken: string | undefined;
}

const FIELDS: FilterFields<InstanceRecord> = {
  'instance-id': (one) => [one.instanceId],
  'instance-state-name': (one) => [one.state],
  'instance-state-code': (one) => [String(stateOutput(one.state).Code)],
  'availability-zone': (one) => [one.zone],
  'instance-lifecycle': (one) => (one.lifecycle === 'spot' ? ['spot'] : []),
  'private-ip-address': (one) => [one.privateIp],
  'instance-type': (one) => [one.instanceType],
  'subnet-id': (one) => [one.subnetId],
  'image-id': (one) => [one.imageId],
  'client-token': (one) => [one.clientToken],
  'reservation-id': (one) => [one.reservationId],
  'key-name': (one) => (one.keyName === null ? [] : [one.keyName]),
  'instance.group-id': (one) => one.securityGroupIds,
  'network-interface.addresses.private-ip-address': (one) => [one.privateIp],
};

/** DescribeInstances. @throws AwsError */
export function describe(model: Ec2Model, query: DescribeInstancesRequest, ctx: Context): Page<InstanceRecord> {
  return page(visible(model, query, ctx), query, { fields: FIELDS, positionOf: ({ seq }) => seq });
}

export interface StatusRecord extends InstanceRecord {
  /** Result of both checks, instance and system. */
  readonly status: 'ok' | 'initializing' | 'impaired' | 'not-applicable';
}

const STATUS_FIELDS: FilterFields<StatusRecord> = {
  'availability-zone': (one) => [one.zone],
  'instance-state-name': (one) => [one.state],
  'instance-state-code': (one) => [String(stateOutput(one.state).Code)],
  'instance-status.status': (one) => [one.status],
  'system-status.status': (one) => [one.status],
  'event.code': (one) => one.maintenance.map(({ Code }) => Code),
};

/** DescribeInstanceStatus. @throws AwsError */
export function describeStatus(
  model: Ec2Model,
  query: DescribeInstanceStatusRequest,
  ctx: Context,
): Page<StatusRecord> {
  const { IncludeAllInstances: isAll = false } = query;
  const records = visible(model, query, ctx)
    .filter(({ state }) => isAll || state === 'running')
    .map((record): StatusRecord => ({ ...record, status: statusOf(model, record, ctx) }));
  return page(records, query, { fields: STATUS_FIELDS, positionOf: ({ seq }) => seq });
}

function statusOf(model: Ec2Model, record: InstanceRecord, ctx: Context): StatusRecord['status'] {
  if (record.state !== 'running') return 'not-applicable';
  if (!record.statusOk) return 'impaired';
  return ctx.wallMs - (record.runningSinceMs ?? ctx.wallMs) < model.options.statusCheckMs ? 'initializing' : 'ok';
}

/** In order of launch. */
function visible(
  model: Ec2Model,
  { InstanceIds = [], MaxResults }: DescribeInstancesRequest,
  ctx: Context,
): InstanceRecord[] {
  if (InstanceIds.length === 0) return visibleInstances(model, ctx);
  if (MaxResults !== undefined) {
    throw new AwsError('InvalidParameterCombination', 'MaxResults and instance IDs cannot be in the same call');
  }
  const asOfMs = seenMs(model, ctx);
  return [...new Set(InstanceIds)]
    .flatMap((id) => visibleRecord(visibleInstance(model, id, asOfMs), asOfMs) ?? [])
    .sort((a, b) => a.seq - b.seq);
}

/** Returns all instances that Describe calls show now, in order of launch. */
export function visibleInstances(model: Ec2Model, ctx: Context): InstanceRecord[] {
  const asOfMs = seenMs(model, ctx);
  return [...model.instances.values()].flatMap((instance) => visibleRecord(instance, asOfMs) ?? []);
}

/** Selects items by ID. Returns all items without IDs. `missing` is the error for an unknown ID, which replaces `?`. */
export function named<K extends string, T extends Readonly<Record<K, string>>>(
  all: readonly T[],
  ids: readonly string[] | undefined,
  key: K,
  missing: readonly [code: string, message: string],
): readonly T[] {
  if (ids === undefined || ids.length === 0) return all;
  const unknown = ids.find((id) => !all.some((one) => one[key] === id));
  if (unknown !== undefined) throw new AwsError(missing[0], missing[1].replace('?', unknown.slice(0, 100)));
  return all.filter((one) => ids.includes(one[key]));
}

/**
 * Returns a page in a stable order. As in EC2, filters apply after paging, so an empty page can be followed by others.
 * The token contains the position of the last item that the page covers. @throws AwsError
 */
export function page<T extends object>(
  all: readonly T[],
  { Filters, MaxResults, NextToken }: Query,
  how: {
    readonly fields?: FilterFields<T>;
    /** Lowest value of `MaxResults`. Default 5. */
    readonly fewest?: number;
    /** Default: the number of the item in the list. */
    readonly positionOf?: (one: T) => number;
  },
): Page<T> {
  const { fields = {}, fewest = 5, positionOf } = how;
  const matches = matcher(Filters, fields);
  if (MaxResults !== undefined && !(Number.isInteger(MaxResults) && MaxResults >= fewest && MaxResults <= 1000)) {
    throw new AwsError(
      'InvalidParameterValue',
      `Value ( ${MaxResults} ) for parameter maxResults is invalid. Expecting a value from ${fewest} to 1000.`,
    );
  }
  const from = NextToken === undefined ? 0 : Number(/^page-(\d{1,15})$/.exec(NextToken)?.[1] ?? Number.NaN);
  if (Number.isNaN(from)) throw new AwsError('InvalidNextToken', 'The specified NextToken is not valid');
  const rest = positionOf === undefined ? all.slice(from) : all.filter((one) => positionOf(one) > from);
  const covered = rest.slice(0, MaxResults ?? 1000);
  const last = covered.at(-1);
  const isMore = covered.length < rest.length && last !== undefined;
  const position = isMore && positionOf !== undefined ? positionOf(last) : from + covered.length;
  return { items: covered.filter(matches), NextToken: isMore ? `page-${position}` : undefined };
}
