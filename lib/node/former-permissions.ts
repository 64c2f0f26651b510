/**
 * Until a new version has proved itself, lost nodes are replaced with the former one, which needs its own files, images,
 * and secrets. But CloudFormation changes the inline policies of a role at the start of an update. So managed policies
 * hold a copy of them. Each new version replaces the copy, and CloudFormation deletes a replaced resource only when the
 * whole update has succeeded.
 *
 * Managed policies do not count towards the size limit of the inline policies. If those of the node role would exceed
 * it, they leave these permissions to the copy.
 */
import { createHash } from 'node:crypto';
import { AspectPriority, Aspects, aws_iam as iam, Lazy, Stack, Token, Validations } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { DEFAULT_MAX_TYPES } from '../instance-requirements.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { acknowledgeWildcards, type Permission } from '../policy.ts';
import { inlineLength, reportInlineLimit, reportQuota } from './policy-limits.ts';
import { INLINE_LIMIT, PolicySizes, type Statement } from './policy-size.ts';

/** Length of an instance type's name with quotes and comma. */
const TYPE_LENGTH = 22;
/** The aspects that add permissions come first, and those that only read, such as cdk-nag, come later. */
const PRIORITY = AspectPriority.READONLY - 1;

/** These statements are copied too, because the former version may launch other instance types, or a larger volume. */
const LIMITS = ['LaunchInstance', 'LaunchVolume'];

const statementsOf = ({ document }: iam.Policy): readonly Statement[] => document.toJSON().Statement;

/**
 * Keeps the permissions for the workloads, and those that the app grants to the cluster.
 *
 * @param common the permissions in `policy` that all versions have, except for the limits of a launch
 */
export function keepNodePermissions(cluster: OwnCluster, policy: iam.Policy, common: readonly Permission[]): void {
  const constant = new Set(
    common.flatMap(({ statement: { sid } }) => sid ?? []).filter((sid) => !LIMITS.includes(sid)),
  );
  // A denial that the new version removes must not keep it from proving itself.
  const isCopied = ({ Sid = '', Effect }: Statement): boolean => Effect === 'Allow' && !constant.has(Sid);
  const sources = (): iam.Policy[] => [
    policy,
    ...cluster.role.node.children.filter((one) => one instanceof iam.Policy),
  ];
  const maxTypes = cluster._props.capacity?.requirements?.maxTypes ?? DEFAULT_MAX_TYPES;
  const sizes = new PolicySizes(cluster, maxTypes * TYPE_LENGTH);
  const statements = (): Statement[] => sources().flatMap(statementsOf).filter(isCopied);
  const complete = keepUntilProof(policy, {
    role: cluster.role,
    statements,
    sizes,
    version: cluster.launchTemplate.latestVersionNumber,
  });
  const visit = (node: Construct): void => {
    if (node !== policy) return;
    // CloudFormation updates one policy after the other. So all shrink together, and none grows while another is large.
    if (inlineLength(cluster, (one) => sizes.lengthOf(one)) > INLINE_LIMIT) {
      for (const one of sources()) leaveToCopy(one, isCopied);
      reportInlineLimit(cluster, sizes);
    }
    reportQuota(cluster, complete());
  };
  Aspects.of(policy).add({ visit }, { priority: PRIORITY });
}

export function keepContainerPermissions(role: iam.Role, permissions: readonly Permission[]): void {
  const statements = (): Statement[] => permissions.map(({ statement }) => statement.toStatementJson());
  const complete = keepUntilProof(role, { role, statements, sizes: new PolicySizes(role) });
  Aspects.of(role).add({ visit: (node) => node === role && complete() }, { priority: PRIORITY });
}

interface CopyProps {
  readonly role: iam.IRole;
  /** Called at synth, when all grants are known. */
  readonly statements: () => readonly Statement[];
  readonly sizes: PolicySizes;
  /** A token that changes with each version. Without it, only a change in the template replaces the copy. */
  readonly version?: string;
}

/**
 * Creates a managed policy that each change replaces. Returns a function for the synth, which creates further ones if
 * the statements need them, and returns the number of all.
 */
function keepUntilProof(scope: Construct, { role, statements, sizes, version }: CopyProps): () => number {
  const split = (): Statement[][] => sizes.split(statements().map(({ Sid: _, ...statement }) => statement));
  const copies: iam.CfnManagedPolicy[] = [];

  function addCopy(): void {
    const index = copies.length;
    // The last policy also takes what a later aspect of the app grants.
    const part = (): Statement[] =>
      split()
        .slice(index, index === copies.length - 1 ? undefined : index + 1)
        .flat();
    const digest = (): string =>
      createHash('sha256')
        .update(JSON.stringify(Stack.of(scope).resolve(part())))
        .digest('hex')
        .slice(0, 12);
    const copy = new iam.CfnManagedPolicy(scope, `UntilProof${index === 0 ? '' : index + 1}`, {
      roles: [role.roleName],
      // A new description replaces the policy.
      description:
        `Keeps the permissions of a version until the next has proved itself: ${Lazy.uncachedString({ produce: digest })} ${version ?? ''}`.trim(),
      policyDocument: Lazy.uncachedAny({ produce: () => ({ Version: '2012-10-17', Statement: part() }) }),
    });
    copies.push(copy);
    // cdk-nag reports each wildcard at its source. The grants of the app are known only at synth.
    Aspects.of(copy).add({ visit: () => acknowledgeCopies(copy, part()) }, { priority: PRIORITY });
  }

  addCopy();
  return () => {
    const needed = split().length;
    while (copies.length < needed) addCopy();
    return copies.length;
  };
}

function acknowledgeCopies(copy: Construct, statements: readonly Statement[]): void {
  const reason = 'The policy only repeats statements of the inline policies of the same role.';
  for (const { Action = [], Resource = [] } of statements) {
    const isOpaque = Array.isArray(Resource) && Token.isUnresolved(Resource);
    acknowledgeWildcards(copy, isOpaque ? [] : [Resource].flat(), reason);
    for (const action of [Action].flat().filter((one) => one.includes('*'))) {
      Validations.of(copy).acknowledge({ id: `AwsSolutions-IAM5[Action::${action}]`, reason });
    }
  }
}

function leaveToCopy(policy: iam.Policy, isCopied: (statement: Statement) => boolean): void {
  const produce = (): object => {
    const all = statementsOf(policy);
    const kept = all.filter((statement) => !isCopied(statement));
    // IAM rejects a policy without statements, and other resources can depend on this one.
    return { Version: '2012-10-17', Statement: kept.length > 0 ? kept : all.slice(0, 1).map(withOneResource) };
  };
  const resource = policy.node.defaultChild;
  if (resource instanceof iam.CfnPolicy) resource.policyDocument = Lazy.uncachedAny({ produce });
}

const withOneResource = (statement: Statement): Statement =>
  Array.isArray(statement.Resource) ? { ...statement, Resource: statement.Resource.slice(0, 1) } : statement;
