/** Roles and policies. The emulator's IAM evaluates them for every call. */
import { PolicyError } from '../../iam/document.ts';
import { isObject } from '../../json.ts';
import { AwsError } from '../../wire/error.ts';
import { DeployError } from '../errors.ts';
import type { Props } from '../props.ts';
import {
  type Call,
  listOf,
  type ResourceType,
  type ResourceTypes,
  type StackContext,
  textOf,
} from '../resource-type.ts';

/** An inline policy of one or more roles. */
const inlinePolicy: ResourceType = {
  name: ['', 32],
  immutable: ['PolicyName'],
  put: (call) => {
    const { props, context, before } = call;
    const name = props.required('PolicyName');
    const document = props.json('PolicyDocument') ?? {};
    const roles = rolesIn(call);
    for (const one of before === null ? [] : rolesOf(before.properties)) {
      if (!roles.includes(one)) context.cloud.iam.deleteRolePolicy(one, name);
    }
    for (const one of roles) context.cloud.iam.putRolePolicy(one, name, document);
    return {};
  },
  remove: ({ properties }, { cloud }) => {
    for (const one of rolesOf(properties)) cloud.iam.deleteRolePolicy(one, textOf(properties.PolicyName));
  },
};

export const IAM: ResourceTypes = {
  'AWS::IAM::Role': {
    name: ['RoleName', 64],
    put: (call) => {
      const { props, context, name, before } = call;
      const { iam } = context.cloud;
      const path = props.text('Path') ?? '/';
      const boundary = props.text('PermissionsBoundary') ?? null;
      checkBoundaryChange(call, `arn:aws:iam::${iam.accountId}:role${path}${name}`, boundary);
      const role = iam.createRole(name, { path, tags: props.tags() });
      if (!iam.setBoundary(name, boundary)) {
        context.note(null, `The permissions boundary ${boundary} is not evaluated, because no stack contains it.`);
      }
      try {
        // The trust policy is the role's resource policy. It must allow a service to assume the role.
        iam.putResourcePolicy(role.arn, props.json('AssumeRolePolicyDocument') ?? null);
        putPolicies(call);
      } catch (error) {
        if (before === null) iam.deleteRole(name);
        throw error;
      }
      return { attributes: { Arn: role.arn, RoleId: role.roleId } };
    },
    remove: ({ physicalId, attributes }, { cloud }) => {
      cloud.iam.putResourcePolicy(textOf(attributes.Arn), null);
      cloud.iam.deleteRole(physicalId);
    },
  },

  'AWS::IAM::Policy': inlinePolicy,
  'AWS::IAM::RolePolicy': inlinePolicy,

  'AWS::IAM::ManagedPolicy': {
    name: ['ManagedPolicyName', 128],
    put: (call) => {
      const { props, context, name, before } = call;
      const { iam } = context.cloud;
      const created = `arn:aws:iam::${context.stack.accountId}:policy${props.text('Path') ?? '/'}${name}`;
      const arn = before?.physicalId ?? created;
      const roles = rolesIn(call);
      iam.putManagedPolicy(arn, props.json('PolicyDocument') ?? {});
      for (const one of rolesOf(before?.properties ?? {})) if (!roles.includes(one)) iam.detachRolePolicy(one, arn);
      for (const one of roles) attach(context, one, arn);
      return { physicalId: arn };
    },
    remove: ({ physicalId }, { cloud }) => cloud.iam.deleteManagedPolicy(physicalId),
  },

  'AWS::IAM::InstanceProfile': {
    name: ['InstanceProfileName', 128],
    immutable: 'all',
    put: ({ props, context, name }) => {
      const [role, ...others] = props.texts('Roles');
      if (role === undefined || others.length > 0) {
        throw props.unsupported('Roles', `must name one role, not ${props.texts('Roles').length}`);
      }
      return { attributes: { Arn: context.cloud.iam.createInstanceProfile(name, role, props.text('Path') ?? '/') } };
    },
    remove: ({ physicalId }, { cloud }) => cloud.iam.deleteInstanceProfile(physicalId),
  },
};

/**
 * The boundary of the role that deploys can demand the same boundary for other roles. That role's own policies are not
 * evaluated. @throws AwsError
 */
function checkBoundaryChange({ context, before }: Call, resource: string, boundary: string | null): void {
  const roleArn = context.serviceRole();
  if (roleArn === null || (before !== null && (before.properties.PermissionsBoundary ?? null) === boundary)) return;
  const change = boundary === null ? 'iam:DeleteRolePermissionsBoundary' : 'iam:PutRolePermissionsBoundary';
  const action = before === null ? 'iam:CreateRole' : change;
  const permission = {
    action,
    resource,
    context: { ...(boundary !== null && { 'iam:PermissionsBoundary': boundary }) },
  };
  const because = context.cloud.iam.limitOf(roleArn, permission)?.because;
  if (because === undefined) return;
  throw new AwsError(
    'AccessDenied',
    `User: ${roleArn} is not authorized to perform: ${action} on resource: ${resource} ${because}`,
    403,
  );
}

/** Puts the inline and attached policies of a role, and removes those that its template no longer has. */
function putPolicies({ props, context, name, before }: Call): void {
  const { iam } = context.cloud;
  const inline = new Map(
    props.structs('Policies').map((one) => [one.required('PolicyName'), one.json('PolicyDocument') ?? {}] as const),
  );
  const attached = props.texts('ManagedPolicyArns');
  for (const one of listOf(before?.properties.Policies).filter(isObject)) {
    if (!inline.has(textOf(one.PolicyName))) iam.deleteRolePolicy(name, textOf(one.PolicyName));
  }
  for (const arn of listOf(before?.properties.ManagedPolicyArns).map(textOf)) {
    if (!attached.includes(arn)) iam.detachRolePolicy(name, arn);
  }
  for (const [policyName, document] of inline) iam.putRolePolicy(name, policyName, document);
  for (const arn of attached) attach(context, name, arn);
}

/** The emulator knows few of AWS's policies, and none of other stacks. */
function attach({ cloud, note }: StackContext, role: string, arn: string): void {
  try {
    cloud.iam.attachRolePolicy(role, arn);
  } catch (error) {
    if (!(error instanceof PolicyError)) throw error;
    note(null, `The policy ${arn} grants nothing, because the emulator does not contain it.`);
  }
}

/** Returns the roles of a policy, without imported ones, whose calls the emulator does not check. @throws DeployError for users and groups */
function rolesIn({ props, logicalId, context }: Call): string[] {
  const other = ['Users', 'Groups'].find((name) => listOf(props.all[name]).length > 0);
  if (other !== undefined)
    throw new DeployError('UNSUPPORTED', `${logicalId}: ${other} are not supported. Use roles.`, logicalId);
  const known = new Set(context.cloud.iam.roles().map(({ name }) => name));
  const roles = rolesOf(props.all);
  for (const name of roles.filter((one) => !known.has(one))) {
    context.note(
      logicalId,
      `The role ${name} is not in the stack, so the emulator does not evaluate this policy for it.`,
    );
  }
  return roles.filter((name) => known.has(name));
}

const rolesOf = ({ Roles, RoleName }: Props['all']): string[] =>
  [...listOf(Roles), ...[RoleName ?? []].flat()].map(textOf);
