/** Reports at synth that the node role exceeds a limit of IAM. The lengths are estimates, and a quota can be raised. */

import { Annotations, aws_iam as iam, Stack } from 'aws-cdk-lib';
import type { OwnCluster } from '../own-cluster.ts';
import { INLINE_LIMIT, MANAGED_LIMIT, type PolicySizes } from './policy-size.ts';

/** The default quota of managed policies for a role. */
const POLICY_QUOTA = 10;

/** Returns the policies in the cluster's stack that name the node role, also those of the app. */
function policiesOf({ role }: OwnCluster): readonly (iam.CfnPolicy | iam.CfnManagedPolicy)[] {
  const stack = Stack.of(role);
  const roleName = JSON.stringify(stack.resolve(role.roleName));
  return stack.node
    .findAll()
    .filter((one) => one instanceof iam.CfnPolicy || one instanceof iam.CfnManagedPolicy)
    .filter((one) => one.stack === stack && JSON.stringify(stack.resolve(one.roles) ?? []).includes(roleName));
}

export const inlineLength = (cluster: OwnCluster, lengthOf: (document: unknown) => number): number =>
  policiesOf(cluster)
    .filter((one) => one instanceof iam.CfnPolicy)
    .reduce((sum, { policyDocument }) => sum + lengthOf(policyDocument), 0);

export function reportInlineLimit(cluster: OwnCluster, sizes: PolicySizes): void {
  const length = inlineLength(cluster, (one) => sizes.lengthOf(one));
  if (length <= INLINE_LIMIT) return;
  const isCertain = inlineLength(cluster, (one) => sizes.leastLengthOf(one)) > INLINE_LIMIT;
  Annotations.of(cluster)[isCertain ? 'addWarningV2' : 'addInfoV2'](
    'synkti:inlinePolicySize',
    `The inline policies of the node role have up to ${length} characters, and the deployment fails above ${INLINE_LIMIT}, the limit of IAM. Attach your own policies as iam.ManagedPolicy, or grant to the cluster instead.`,
  );
}

/** @param copies the number of managed policies that an update replaces */
export function reportQuota(cluster: OwnCluster, copies: number): void {
  const { managedPolicyArns } = cluster.role.node.defaultChild as iam.CfnRole;
  const attached =
    policiesOf(cluster).filter((one) => one instanceof iam.CfnManagedPolicy).length +
    (Stack.of(cluster).resolve(managedPolicyArns)?.length ?? 0);
  if (attached + copies <= POLICY_QUOTA) return;
  Annotations.of(cluster).addWarningV2(
    'synkti:managedPolicies',
    `The node role has ${attached} managed policies of at most ${MANAGED_LIMIT} characters, and ${attached + copies} during an update, but IAM allows ${POLICY_QUOTA} by default. Raise the quota "Managed policies per role", use fewer buckets and secrets, or split the cluster.`,
  );
}
