/**
 * Lets the nodes read the secrets of the workloads. The grant for a service excludes the requests that the agent makes
 * for tasks (agent/start/task-secrets.ts). IAM knows them by their user agent, which a task cannot choose.
 */
import type { aws_iam as iam } from 'aws-cdk-lib';
import type { OwnCluster } from '../own-cluster.ts';

/**
 * The first secrets are in the default policy of the node role. If an upgrade moved them, running nodes could not read
 * them for a moment. The others are in the node policy, because the CDK splits a long default policy by itself.
 */
const DEFAULT_POLICY_SECRETS = 6;
/** core/spec/secrets.ts has the same text. */
export const TASK_USER_AGENT = 'synkti-task';

interface Readable {
  grantRead(grantee: iam.IGrantable): iam.Grant;
}

export class SecretPermissions {
  /** The statements that this class added to the default policy of the node role. */
  readonly inline: iam.PolicyStatement[] = [];
  readonly #cluster: OwnCluster;
  readonly #nodePolicy: iam.Policy;

  constructor(cluster: OwnCluster, nodePolicy: iam.Policy) {
    this.#cluster = cluster;
    this.#nodePolicy = nodePolicy;
  }

  allowRead(secret: Readable, owner: 'tasks' | 'service'): void {
    const grantee = intercepted(this.#cluster.role, (statement) => {
      // A key can be shared, and is of no use without the secret.
      if (owner === 'service' && !statement.actions.some((action) => action.startsWith('kms:'))) {
        statement.addCondition('StringNotLike', { 'aws:UserAgent': `*${TASK_USER_AGENT}*` });
      }
      return this.#add(statement);
    });
    // The nodes read the secrets as soon as they read the spec.
    secret.grantRead(grantee).applyBefore(this.#cluster.specParameter);
  }

  #add(statement: iam.PolicyStatement): iam.AddToPrincipalPolicyResult {
    if (this.inline.length < DEFAULT_POLICY_SECRETS) {
      this.inline.push(statement);
      return this.#cluster.role.addToPrincipalPolicy(statement);
    }
    this.#nodePolicy.addStatements(statement);
    return { statementAdded: true, policyDependable: this.#nodePolicy };
  }
}

/**
 * Returns a grantee that is the role in every respect, also in the policies of secrets and keys. Only the statements for
 * the role's own policy go to a function instead.
 */
function intercepted(role: iam.IRole, add: iam.IRole['addToPrincipalPolicy']): iam.IGrantable {
  const principal: iam.IPrincipal = Object.create(role, {
    grantPrincipal: { get: () => principal },
    addToPrincipalPolicy: { value: add },
  });
  return principal;
}
