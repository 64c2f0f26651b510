/** Reads the service-linked roles, and simulates the permissions of the node's role with IAM. */

import {
  type ContextEntry,
  type EvaluationResult,
  GetInstanceProfileCommand,
  GetRoleCommand,
  SimulatePrincipalPolicyCommand,
} from '@aws-sdk/client-iam';
import { classify } from '@synkti/aws/errors';
import { inParallel } from '@synkti/aws/parallel';
import { TAG } from '@synkti/core/cloud/tags';
import type { Result } from '@synkti/core/result';
import type { Spec } from '@synkti/core/spec/spec';
import { UserError } from '@synkti/core/text/user-error';
import type { Session } from '../account/session.ts';
import { targetGroupsOf } from '../view/answers.ts';

/** The reason why `doctor` could not read something. */
export interface ReadError {
  /** `not-emulated` means that the AWS emulator does not support the API. */
  readonly kind: 'denied' | 'not-emulated' | 'failed';
  readonly message: string;
}

export type Fact<T> = Result<T, ReadError>;

export const SPOT_ROLE = 'AWSServiceRoleForEC2Spot';
export const SPOT_ROLE_FOLLOWS = `${SPOT_ROLE} does not exist yet. The cluster creates it with its first Spot launch.`;

/** Fleets of the type instant need no role of their own. */
export async function readRoles(session: Session): Promise<{ name: string; there: boolean }[]> {
  const iam = await session.client('iam');
  try {
    await iam.send(new GetRoleCommand({ RoleName: SPOT_ROLE }));
    return [{ name: SPOT_ROLE, there: true }];
  } catch (error) {
    if (/^NoSuchEntity/.test(classify(error).code)) return [{ name: SPOT_ROLE, there: false }];
    throw error;
  }
}

interface PermissionCheck {
  readonly action: string;
  readonly resource: string;
  readonly context: readonly ContextEntry[];
}

/** Lists the actions of the agents with the condition keys of their policy statements. */
export function permissionChecksOf(spec: Spec, account: string, region: string, roleArn: string): PermissionCheck[] {
  const partition = /^arn:(aws[a-z-]*):/.exec(roleArn)?.[1] ?? 'aws';
  const ec2 = (what: string): string => `arn:${partition}:ec2:${region}:${account}:${what}`;
  const instance = ec2('instance/i-00000000000000000');
  const entry = (ContextKeyName: string, value: string): ContextEntry => ({
    ContextKeyName,
    ContextKeyValues: [value],
    ContextKeyType: 'string',
  });
  const tags = [
    entry(`aws:RequestTag/${TAG.cluster}`, spec.cluster),
    entry(`aws:RequestTag/${TAG.clusterUid}`, spec.clusterUid),
  ];
  const itself = [
    entry('ec2:SourceInstanceARN', instance),
    entry('ec2:InstanceID', 'i-00000000000000000'),
    { ContextKeyName: 'aws:TagKeys', ContextKeyValues: [TAG.state], ContextKeyType: 'stringList' as const },
  ];
  const bucket = `arn:${partition}:s3:::${spec.bucket}`;
  const plain = (action: string, resource: string, context: readonly ContextEntry[] = []): PermissionCheck => ({
    action,
    resource,
    context,
  });
  const [pool] = spec.launch.pools;
  const template = ec2(`launch-template/${spec.launch.templateId}`);
  const fromTemplate = entry('ec2:LaunchTemplate', template);
  return [
    plain('ec2:CreateFleet', ec2('fleet/*'), tags),
    plain('ec2:CreateFleet', template),
    ...(pool === undefined
      ? []
      : [
          plain('ec2:RunInstances', ec2('instance/*'), [
            ...tags,
            fromTemplate,
            entry('ec2:InstanceType', pool.instanceType),
          ]),
          plain('ec2:RunInstances', ec2(`subnet/${pool.subnetId}`), [fromTemplate]),
        ]),
    plain('ec2:CreateTags', ec2('instance/*'), [...tags, entry('ec2:CreateAction', 'CreateFleet')]),
    plain('iam:PassRole', roleArn, [entry('iam:PassedToService', 'ec2.amazonaws.com')]),
    plain('ec2:DescribeInstances', '*'),
    plain('ec2:DescribeInstanceStatus', '*'),
    plain('ec2:TerminateInstances', instance, itself),
    plain('ec2:CreateTags', instance, itself),
    plain('s3:GetObject', `${bucket}/slots/0.json`),
    plain('s3:PutObject', `${bucket}/slots/0.json`),
    plain('s3:ListBucket', bucket),
    plain('s3:PutObject', `${bucket}/incidents/x.json`),
    plain('s3:PutObject', `${bucket}/final-logs/x.log`),
    plain('ssm:GetParameter', `arn:${partition}:ssm:${region}:${account}:parameter/synkti/${spec.cluster}/spec`),
    ...(spec.gossip.secretId.startsWith('arn:') ? [plain('secretsmanager:GetSecretValue', spec.gossip.secretId)] : []),
    ...targetGroupsOf(spec.workloads).flatMap((arn) => [
      plain('elasticloadbalancing:RegisterTargets', arn),
      plain('elasticloadbalancing:DeregisterTargets', arn),
    ]),
  ];
}

/** Returns an empty list if the nodes have no role. */
export async function readPermissions(
  session: Session,
  spec: Spec,
  profile: string | null,
  identity: Promise<Fact<{ readonly account: string }>>,
): Promise<({ readonly action: string; readonly resource: string } & Decision)[]> {
  if (profile === null) return [];
  const iam = await session.client('iam');
  const InstanceProfileName = profile.slice(profile.lastIndexOf('/') + 1);
  const { InstanceProfile } = await iam.send(new GetInstanceProfileCommand({ InstanceProfileName }));
  const roleArn = InstanceProfile?.Roles?.[0]?.Arn;
  const who = await identity;
  if (roleArn === undefined) return [];
  if (!who.ok) throw new UserError(who.error.message);
  return inParallel(
    permissionChecksOf(spec, who.value.account, session.region, roleArn),
    async ({ action, resource, context }) => {
      const answer = await iam.send(
        new SimulatePrincipalPolicyCommand({
          PolicySourceArn: roleArn,
          ActionNames: [action],
          ResourceArns: [resource],
          ContextEntries: [...context],
        }),
      );
      return { action, resource, ...decisionOf(answer.EvaluationResults?.[0], context) };
    },
    // IAM has a low rate limit.
    { atOnce: 4 },
  );
}

export interface Decision {
  readonly allowed: boolean;
  /** Condition keys that have no value in the simulation. With missing keys, a denial proves nothing. */
  readonly missingKeys: readonly string[];
  /** This is present if a service control policy denies the action. */
  readonly isDeniedByOrganization?: true;
}

/**
 * The simulator can ignore a given `ec2:SourceInstanceARN`. So if it denies an action that only the instance itself can
 * do, this proves nothing.
 * Exported for its tests.
 */
export function decisionOf(result: EvaluationResult | undefined, context: readonly ContextEntry[] = []): Decision {
  const decision = result?.EvalDecision;
  const ignored = context.flatMap(({ ContextKeyName: key }) => (key === 'ec2:SourceInstanceARN' ? [key] : []));
  // IAM reports missing keys for the action or for its resource, depending on the resource.
  const missing = [result, ...(result?.ResourceSpecificResults ?? [])].flatMap(
    (one) => one?.MissingContextValues ?? [],
  );
  const missingKeys = decision === 'implicitDeny' ? [...new Set([...missing, ...ignored])] : [];
  const isDeniedByOrganization = result?.OrganizationsDecisionDetail?.AllowedByOrganizations === false;
  return { allowed: decision === 'allowed', missingKeys, ...(isDeniedByOrganization && { isDeniedByOrganization }) };
}
