/** Permissions for calls to all services except EC2 and S3. */
import { isList, isObject, type Json, type JsonObject, parseJson } from '../../json.ts';
import { instancesWith } from '../../ssm/commands.ts';
import type { Params } from '../../wire/form.ts';
import type { Permission } from '../evaluate.ts';
import { needs, type PermissionHost, requestTags, resourceTags } from './permission.ts';

/** `rest` can be an ARN already. */
export const arnIn = ({ model: { options } }: PermissionHost, service: string, rest: string): string =>
  rest.startsWith('arn:') ? rest : `arn:aws:${service}:${options.region}:${options.accountId}:${rest}`;

/** For services with the JSON protocol. */
export function jsonPermissions(host: PermissionHost, service: string, operation: string, body: Buffer): Permission[] {
  // The call itself rejects invalid input.
  const parsed = parseJson(body.toString('utf8'));
  const input = isObject(parsed) ? parsed : {};
  // Batch calls need the permission of the single action.
  const action = `${service}:${operation.replace(/Batch$/, '')}`;
  /** `name` is relative to the account, or an ARN. */
  const on = (name: string, ...tagKeys: readonly string[]): Permission => {
    const arn = arnIn(host, service, name);
    return needs(action, arn, resourceTags(host.iam.tagsOf(arn), ...tagKeys));
  };
  switch (service) {
    case 'ssm':
      return ssmPermissions(host, operation, input, (name) => on(name, 'ssm:resourceTag'));
    case 'secretsmanager': {
      if (operation === 'ListSecrets') return [needs(action)];
      const id = text(input.SecretId) || text(input.Name);
      const name = id.startsWith('arn:') ? id : `secret:${id}-??????`;
      return [on(host.secretArn(id) ?? name, 'secretsmanager:resourceTag')];
    }
    case 'logs':
      return [on(`log-group:${text(input.logGroupName)}:log-stream:${text(input.logStreamName)}`)];
    case 'events': {
      if (operation !== 'PutEvents') {
        const rule = text(input.Rule) || text(input.Name);
        return [rule === '' ? needs(action) : on(`rule/${rule}`)];
      }
      return objects(input.Entries).map((one) => {
        const bus = text(one.EventBusName) || 'default';
        return needs(action, arnIn(host, service, bus.startsWith('arn:') ? bus : `event-bus/${bus}`), {
          'events:source': text(one.Source),
          'events:detail-type': text(one.DetailType),
        });
      });
    }
    case 'sqs':
      if (operation === 'ListQueues') return [needs(action)];
      return [on(text(input.QueueName) || (text(input.QueueUrl).split('/').at(-1) ?? ''))];
    default:
      return [needs(action)];
  }
}

function ssmPermissions(
  host: PermissionHost,
  operation: string,
  input: JsonObject,
  on: (name: string) => Permission,
): Permission[] {
  const parameter = (name: string): Permission =>
    on(
      (name.startsWith('arn:') ? name : `parameter/${name.replace(/^\//, '')}`).replace(/(parameter\/[^:]*):.*$/, '$1'),
    );
  /** AWS's own documents have no account in their ARN. */
  const document = (name: string): Permission => {
    if (name.startsWith('arn:')) return on(name);
    return on(
      name.startsWith('AWS-') ? `arn:aws:ssm:${host.model.options.region}::document/${name}` : `document/${name}`,
    );
  };
  switch (operation) {
    case 'GetParameter':
    case 'PutParameter':
    case 'DeleteParameter':
      return [parameter(text(input.Name))];
    case 'GetParametersByPath':
      return [parameter(text(input.Path))];
    case 'SendCommand': {
      const ids = new Set(texts(input.InstanceIds));
      const wanted: Record<string, readonly string[]> = {};
      for (const { Key, Values } of objects(input.Targets)) {
        if (Key === 'InstanceIds') for (const id of texts(Values)) ids.add(id);
        else if (text(Key).startsWith('tag:')) wanted[text(Key).slice(4)] = texts(Values);
      }
      if (Object.keys(wanted).length > 0) for (const id of instancesWith(host.model, wanted)) ids.add(id);
      return [
        document(text(input.DocumentName)),
        ...[...ids].map((id) => {
          const tags = host.model.instances.get(id)?.record.tags ?? {};
          return needs('ssm:SendCommand', arnIn(host, 'ec2', `instance/${id}`), resourceTags(tags, 'ssm:resourceTag'));
        }),
      ];
    }
    case 'CreateDocument':
    case 'DeleteDocument':
    case 'DescribeDocument':
    case 'GetDocument':
      return [document(text(input.Name))];
    default:
      return [needs(`ssm:${operation}`)];
  }
}

const text = (value: Json | undefined): string => (typeof value === 'string' ? value : '');

const objects = (value: Json | undefined): JsonObject[] =>
  isList(value) ? value.filter(isObject).slice(0, 1_000) : [];

const texts = (value: Json | undefined): string[] =>
  isList(value) ? value.filter((one) => typeof one === 'string').slice(0, 1_000) : [];

/**
 * For CloudFormation. The service role needs the permissions for the resources.
 *
 * @see https://docs.aws.amazon.com/service-authorization/latest/reference/list_awscloudformation.html
 */
export function cloudformationPermissions(host: PermissionHost, operation: string, params: Params): Permission[] {
  const action = `cloudformation:${operation}`;
  const name = params.string('StackName') ?? '';
  if (name === '' || operation === 'ListStacks') return [needs(action)];
  const unknown = name.startsWith('arn:') ? name : `stack/${name}/*`;
  const stack = host.stackArn(name) ?? arnIn(host, 'cloudformation', unknown);
  const role = params.string('RoleARN');
  if (role === undefined) return [needs(action, stack)];
  return [
    needs(action, stack, { 'cloudformation:RoleArn': role }),
    needs('iam:PassRole', role, { 'iam:PassedToService': 'cloudformation.amazonaws.com' }),
  ];
}

/**
 * For ELBv2: on the ARN of the resource for changes, on `*` for Describe calls.
 *
 * @see https://docs.aws.amazon.com/service-authorization/latest/reference/list_awselasticloadbalancingv2.html
 */
export function elbv2Permissions(host: PermissionHost, operation: string, params: Params): Permission[] {
  const action = `elasticloadbalancing:${operation}`;
  if (operation.startsWith('Describe')) return [needs(action)];
  const tags = params.structs('Tags').map((tag) => [tag.string('Key') ?? '', tag.string('Value') ?? '']);
  const inRequest = requestTags(Object.fromEntries(tags));
  const created = { CreateTargetGroup: 'targetgroup', CreateLoadBalancer: 'loadbalancer/app' }[operation];
  if (created !== undefined) {
    const arn = arnIn(host, 'elasticloadbalancing', `${created}/${params.string('Name')}/*`);
    return [needs(action, arn, inRequest)];
  }
  const { groups, balancers, listeners } = host.elb;
  const arns = [
    ...['TargetGroupArn', 'ListenerArn', 'LoadBalancerArn'].flatMap((name) => params.string(name) ?? []).slice(0, 1),
    ...params.strings('ResourceArns'),
  ];
  if (arns.length === 0) return [needs(action)];
  return arns.map((arn) => {
    const owner = groups.get(arn) ?? balancers.get(arn) ?? listeners.get(arn);
    return needs(action, arn, { ...resourceTags(Object.fromEntries(owner?.tags ?? [])), ...inRequest });
  });
}

/**
 * For IAM: on the role or the instance profile that the call names.
 *
 * @see https://docs.aws.amazon.com/service-authorization/latest/reference/list_awsidentityandaccessmanagementiam.html
 */
export function iamPermissions({ model }: PermissionHost, operation: string, params: Params): Permission[] {
  const named = (parameter: string, kind: string): string | undefined => {
    const name = params.string(parameter);
    return name === undefined ? undefined : `arn:aws:iam::${model.options.accountId}:${kind}/${name}`;
  };
  const service = params.string('AWSServiceName');
  if (service !== undefined) {
    const role = `arn:aws:iam::${model.options.accountId}:role/aws-service-role/${service}/AWSServiceRole`;
    return [needs(`iam:${operation}`, role, { 'iam:AWSServiceName': service })];
  }
  const arn =
    params.string('PolicySourceArn') ?? named('InstanceProfileName', 'instance-profile') ?? named('RoleName', 'role');
  return [needs(`iam:${operation}`, arn)];
}
