/**
 * The IAM roles of workloads. The agent assumes each role with the role of the node, and serves its credentials to the
 * workload (agent/roles). So the node role needs the permission, and the role of the workload must trust it.
 */
import { Annotations, Aspects, aws_iam as iam, Stack, Tags, Token } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import type { OwnCluster } from '../own-cluster.ts';
import { acknowledgeWildcards, addPermissions, allow, roleWith } from '../policy.ts';
import type { Workload } from '../workload.ts';
import { keepContainerPermissions } from './former-permissions.ts';

/**
 * The tag of a node role, with the name of its cluster. A role outside the stack trusts this tag instead of an ARN, because
 * the first deployment needs the trust, and creates the node role under a name that nobody knows before.
 */
const NODE_ROLE_TAG = 'synkti:node-role';

/** Returns the ARN of the workload's role, or undefined if it has none. */
export function bindRole(
  cluster: OwnCluster,
  scope: Construct,
  workload: Workload,
  nodePolicy: iam.Policy,
): string | undefined {
  const given = workload._options.role;
  if (given === cluster.role) {
    Annotations.of(cluster).addError(
      `Workload ${workload.name}: role is the role of the nodes, which can launch instances. Use a separate role, or replace role with needsInstanceMetadata: true.`,
    );
    return undefined;
  }
  if (given !== undefined) useRole(cluster, workload, given);
  const role = given ?? createRole(cluster, scope, workload);
  if (role !== undefined) addPermissions(nodePolicy, allow(null, ['sts:AssumeRole'], [role.roleArn]));
  return role?.roleArn;
}

/** Creates a role if Synkti itself knows permissions that the workload needs, such as those for the weights of vLLM. */
function createRole(cluster: OwnCluster, scope: Construct, { name, _access: permissions }: Workload) {
  if (permissions.length === 0) return undefined;
  const role = roleWith(scope, 'ContainerRole', {
    description: `Permissions of the container ${name}`,
    assumedBy: new iam.ArnPrincipal(cluster.role.roleArn),
    policyName: 'Access',
    permissions,
  });
  keepContainerPermissions(role, permissions);
  return role;
}

function useRole(cluster: OwnCluster, workload: Workload, role: iam.IRole): void {
  for (const { statement, wildcards } of workload._access) {
    role.addToPrincipalPolicy(statement);
    if (wildcards !== undefined) acknowledgeWildcards(role, statement.resources, wildcards);
  }
  const trust = (role as Partial<iam.Role>).assumeRolePolicy;
  const allowTo = (principal: iam.IPrincipal): void =>
    trust?.addStatements(new iam.PolicyStatement({ actions: ['sts:AssumeRole'], principals: [principal] }));
  const stack = Stack.of(cluster);
  if (trust !== undefined && Stack.of(role) === stack) {
    allowTo(new iam.ArnPrincipal(cluster.role.roleArn));
    // The first nodes wait for the policies of the role. The spec cannot, because these policies can refer to it.
    Aspects.of(cluster).add({
      visit: (node) => {
        if (node === cluster) cluster.node.findChild('Slots').node.addDependency(role);
      },
    });
    return;
  }
  Tags.of(cluster.role).add(NODE_ROLE_TAG, cluster.clusterName);
  const condition = { StringEquals: { [`aws:PrincipalTag/${NODE_ROLE_TAG}`]: cluster.clusterName } };
  const isKnown = !Token.isUnresolved(stack.account);
  if (trust !== undefined) {
    const account = isKnown ? new iam.AccountPrincipal(stack.account) : new iam.AccountRootPrincipal();
    allowTo(account.withConditions(condition));
    return;
  }
  const statement = {
    Effect: 'Allow',
    Principal: { AWS: isKnown ? stack.account : 'YOUR-ACCOUNT-ID' },
    Action: 'sts:AssumeRole',
    Condition: condition,
  };
  Annotations.of(cluster).addWarningV2(
    'synkti:roleTrust',
    `Workload ${workload.name}: Synkti cannot change the trust policy of an imported role, and the workload cannot start unless the role trusts the nodes. Add this statement to its trust policy, and acknowledge this warning: ${JSON.stringify(statement)}`,
  );
}
