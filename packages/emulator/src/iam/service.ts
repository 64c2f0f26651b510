import {
  CreateServiceLinkedRoleCommand,
  type EvaluationResult,
  GetInstanceProfileCommand,
  GetPolicyCommand,
  GetRoleCommand,
  type Role as RoleOutput,
  SimulateCustomPolicyCommand,
  type SimulateCustomPolicyCommandInput,
  SimulatePrincipalPolicyCommand,
} from '@aws-sdk/client-iam';
import { action, type Output, required } from '../wire/action.ts';
import { AwsError } from '../wire/error.ts';
import { queryService } from '../wire/query-service.ts';
import type { Service } from '../wire/service.ts';
import type { IamDirectory, Role } from './directory.ts';
import { type Policy, PolicyError, parsePolicy } from './document.ts';
import { evaluate, type PolicyPrincipal } from './evaluate.ts';

/** Creation time of roles and profiles. The emulator does not record it. */
const CREATED = new Date(0);
/** An account gets this role with its first launch. */
const SERVICE_ROLE = /^AWSServiceRoleFor[A-Za-z0-9]{1,50}$/;
/** The ID of roles that the emulator does not store. */
const ROLE_ID = 'AROA00000000000000000';

/**
 * IAM's read actions for roles, policies, and instance profiles, the simulation of policies, and service-linked roles.
 * @param serviceRoles the services whose roles exist
 */
export function iamService(directory: IamDirectory, hasSpotRole: () => boolean, serviceRoles: Set<string>): Service {
  const { accountId } = directory;
  const principal = (id: string): PolicyPrincipal => ({ kind: 'AWS', id, accountId });
  return queryService({
    name: 'iam',
    protocol: 'query',
    namespace: 'https://iam.amazonaws.com/doc/2010-05-08/',
    actions: new Map([
      action(GetRoleCommand, (input) => {
        const name = required(input, 'RoleName');
        const arn = `arn:aws:iam::${accountId}:role/aws-service-role/${name}`;
        const role =
          SERVICE_ROLE.test(name) && (name !== 'AWSServiceRoleForEC2Spot' || hasSpotRole())
            ? { name, arn, roleId: ROLE_ID }
            : directory.role(`arn:aws:iam::${accountId}:role/${name}`);
        if (role === null) throw new AwsError('NoSuchEntity', `The role with name ${name} cannot be found.`, 404);
        return { Role: roleOutput(role) };
      }),
      action(CreateServiceLinkedRoleCommand, (input) => {
        const service = required(input, 'AWSServiceName');
        if (serviceRoles.has(service))
          throw new AwsError('InvalidInput', `The role of ${service} has been taken in this account.`);
        serviceRoles.add(service);
        return {};
      }),
      action(GetPolicyCommand, (input) => {
        const Arn = required(input, 'PolicyArn');
        if (!directory.hasManagedPolicy(Arn)) throw new AwsError('NoSuchEntity', `Policy ${Arn} was not found.`, 404);
        return { Policy: { Arn, PolicyName: Arn.replace(/.*\//, ''), IsAttachable: true, CreateDate: CREATED } };
      }),
      action(GetInstanceProfileCommand, (input) => {
        const name = required(input, 'InstanceProfileName');
        const found = directory.roleOfProfile(name);
        const role = directory.role(found.arn) ?? { ...found, roleId: ROLE_ID };
        return {
          InstanceProfile: {
            Path: '/',
            InstanceProfileName: name,
            InstanceProfileId: 'AIPA00000000000000000',
            Arn: `arn:aws:iam::${accountId}:instance-profile/${name}`,
            CreateDate: CREATED,
            Roles: [roleOutput(role)],
          },
        };
      }),
      action(SimulatePrincipalPolicyCommand, (input) => {
        const roleArn = required(input, 'PolicySourceArn');
        // A role without policies in the emulator has all permissions.
        const policies = directory.role(roleArn) === null ? null : directory.policiesOf(roleArn);
        return simulate(input, policies, principal(roleArn));
      }),
      action(SimulateCustomPolicyCommand, (input) => {
        const policies = (input.PolicyInputList ?? []).map((text, i) => customPolicy(`PolicyInputList.${i + 1}`, text));
        return simulate(input, policies, principal(`arn:aws:iam::${accountId}:root`));
      }),
    ]),
  });
}

const roleOutput = ({ name, arn, roleId }: Omit<Role, 'tags'>): Output<RoleOutput> => ({
  Path: pathOf(arn),
  RoleName: name,
  RoleId: roleId,
  Arn: arn,
  CreateDate: CREATED,
});

/** Evaluates each action for each resource. Without policies, all calls are allowed. */
function simulate(
  input: Pick<SimulateCustomPolicyCommandInput, 'ActionNames' | 'ResourceArns' | 'ContextEntries'>,
  policies: readonly Policy[] | null,
  principal: PolicyPrincipal,
) {
  const { ActionNames: actions = [], ResourceArns: resources = [] } = input;
  const context = Object.fromEntries(
    (input.ContextEntries ?? []).map((entry) => {
      const { ContextKeyType: type = 'string', ContextKeyValues: values = [] } = entry;
      return [required(entry, 'ContextKeyName'), type.endsWith('List') ? values : (values[0] ?? '')] as const;
    }),
  );
  const given = new Set(Object.keys(context).map((key) => key.toLowerCase()));
  const results = actions.flatMap((action) =>
    (resources.length === 0 ? ['*'] : resources).map((resource): Output<EvaluationResult> => {
      const { allowed, by, nearMisses } = evaluate({ action, resource, context }, policies ?? [], [], principal);
      const decision = policies === null || allowed ? 'allowed' : by.length > 0 ? 'explicitDeny' : 'implicitDeny';
      const keys = nearMisses.flatMap(({ failed }) => failed.map(({ key }) => key));
      const missing = { MissingContextValues: [...new Set(keys)].filter((key) => !given.has(key.toLowerCase())) };
      const result = { EvalActionName: action, EvalResourceName: resource, EvalDecision: decision };
      if (resource === '*') return { ...result, ...missing };
      // For a named resource, IAM reports the missing keys here.
      const ofResource = { EvalResourceName: resource, EvalResourceDecision: decision, ...missing };
      return { ...result, ResourceSpecificResults: [ofResource] };
    }),
  );
  return { EvaluationResults: results, IsTruncated: false };
}

function customPolicy(name: string, text: string): Policy {
  try {
    return parsePolicy(name, text);
  } catch (error) {
    if (error instanceof PolicyError) throw new AwsError('InvalidInput', error.message);
    throw error;
  }
}

/** Returns `/a/` for `arn:aws:iam::1:role/a/name`. */
const pathOf = (arn: string): string => /:role(\/(?:.*\/)?)[^/]+$/.exec(arn)?.[1] ?? '/';
