import { isObject, parseJson } from '../json.ts';
import type { AwsError } from '../wire/error.ts';
import { Params } from '../wire/form.ts';
import { pairsOf } from '../wire/query-service.ts';
import { sessionOf, type WireRequest } from '../wire/service.ts';
import type { Policy } from './document.ts';
import { matchesAction, type Permission } from './evaluate.ts';
import { denialError, type RoleCaller } from './iam.ts';
import { ec2Permissions } from './permissions/ec2.ts';
import {
  arnIn,
  cloudformationPermissions,
  elbv2Permissions,
  iamPermissions,
  jsonPermissions,
} from './permissions/other.ts';
import { needs, type PermissionHost } from './permissions/permission.ts';
import { s3Permissions } from './permissions/s3.ts';

/** Services whose actions and resources the emulator knows. */
const KNOWN =
  'ec2 elasticloadbalancing s3 sts monitoring cloudformation lambda ssm secretsmanager events sqs iam fis'.split(' ');

/**
 * Checks calls before the services handle them. A call with a role's credentials needs permission from the role's
 * policies.
 */
export function gate(host: PermissionHost): (request: WireRequest, action: string) => AwsError | null {
  const { iam, model } = host;
  return (request, action) => {
    const caller = callerOf(request, host);
    // Callers with user keys are administrators.
    if (caller === null || iam.role(caller.roleArn) === null) return null;
    const permissions = KNOWN.includes(request.service)
      ? permissionsOf(host, request, action)
      : [permissionAnywhere(iam.policiesOf(caller.roleArn), request.service, action)];
    const denial = iam.missing(caller, permissions);
    if (denial === null) return null;
    const error = denialError(request.service, caller, model.options.accountId, denial);
    const isInResponse = model.options.behavior.fleetLaunchDenial === 'response';
    if (action !== 'CreateFleet' || denial.action === 'ec2:CreateFleet' || !isInResponse) return error;
    request.launchDenial = error;
    return null;
  };
}

/** Null for a user. */
function callerOf({ principal: by, headers }: WireRequest, host: PermissionHost): RoleCaller | null {
  if (by.kind === 'user') return null;
  const isNode = by.kind === 'node' && host.model.options.behavior.sourceInstanceArnKey === 'present';
  return {
    roleArn: by.roleArn,
    session: sessionOf(by),
    context: {
      'aws:UserAgent': String(headers['user-agent'] ?? ''),
      ...(isNode && { 'ec2:SourceInstanceARN': arnIn(host, 'ec2', `instance/${by.instanceId}`) }),
      ...(by.kind === 'function' && { 'lambda:SourceFunctionArn': by.functionArn }),
    },
  };
}

function permissionsOf(host: PermissionHost, request: WireRequest, action: string): Permission[] {
  const params = (): Params => Params.parse(pairsOf(request));
  switch (request.service) {
    case 'ec2':
      return ec2Permissions(host, action, params());
    case 'elasticloadbalancing':
      return elbv2Permissions(host, action, params());
    case 's3':
      return s3Permissions(host, action, request);
    case 'sts':
      // GetCallerIdentity needs no permission.
      return action === 'GetCallerIdentity' ? [] : [needs(`sts:${action}`, params().string('RoleArn'))];
    case 'iam':
      return iamPermissions(host, action, params());
    case 'monitoring': {
      // The signature uses the name monitoring, policies use cloudwatch. Metrics have no ARN.
      const json = parseJson(request.body.toString('utf8'));
      if (isObject(json) && action.endsWith('Dashboard')) {
        return [
          needs(`cloudwatch:${action}`, `arn:aws:cloudwatch::${host.iam.accountId}:dashboard/${json.DashboardName}`),
        ];
      }
      if (action !== 'PutMetricData') return [needs(`cloudwatch:${action}`)];
      const namespace = isObject(json) ? json.Namespace : params().string('Namespace');
      return [needs(`cloudwatch:${action}`, '*', { 'cloudwatch:namespace': String(namespace) })];
    }
    case 'cloudformation':
      return cloudformationPermissions(host, action, params());
    case 'lambda': {
      const name = decodeURIComponent(/^\/[^/]+\/functions\/([^/]+)/.exec(request.path)?.[1] ?? '');
      const arn = arnIn(host, 'lambda', name.startsWith('arn:') ? name : `function:${name}`);
      return [needs(action === 'Invoke' ? 'lambda:InvokeFunction' : `lambda:${action}`, arn)];
    }
    default:
      return jsonPermissions(host, request.service, action, request.body);
  }
}

/**
 * Permissions for calls to services that the emulator lacks. The resource is unknown, so permission on any resource is
 * enough. REST calls do not reveal their action, so permission for any action of the service is enough.
 */
function permissionAnywhere(policies: readonly Policy[], service: string, action: string): Permission {
  const isMethod = /^[A-Z]+$/.test(action);
  const named = `${service}:${action}`;
  for (const { statements } of policies) {
    for (const { effect, actions, notActions, resources, notResources } of statements) {
      if (effect !== 'Allow' || notActions || notResources) continue;
      const pattern = actions.find((one) =>
        isMethod ? one === '*' || one.toLowerCase().startsWith(`${service}:`) : matchesAction(one, named),
      );
      const resource = resources[0];
      if (pattern !== undefined && resource !== undefined) {
        return needs(isMethod && pattern !== '*' ? pattern : named, resource);
      }
    }
  }
  return needs(isMethod ? `${service}:*` : named);
}
