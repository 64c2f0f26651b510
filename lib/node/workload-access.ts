import { AspectPriority, Aspects, type aws_iam as iam } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import type { OwnCluster } from '../own-cluster.ts';
import { report } from '../validation/finding.ts';
import type { Workload, WrittenWorkload } from '../workload.ts';
import { grantProblems } from './node-grants.ts';
import { allowPullThrough } from './pull-through.ts';
import { SecretPermissions } from './secret-permissions.ts';
import { bindRole } from './workload-roles.ts';

/** Gives the workloads of a cluster their roles, secrets, and cached images. */
export class WorkloadAccess {
  readonly #cluster: OwnCluster;
  readonly #nodePolicy: iam.Policy;
  readonly #secrets: SecretPermissions;

  constructor(cluster: OwnCluster, nodePolicy: iam.Policy) {
    this.#cluster = cluster;
    this.#nodePolicy = nodePolicy;
    this.#secrets = new SecretPermissions(cluster, nodePolicy);
    allowPullThrough(cluster, nodePolicy);
    const visit = (node: Construct): void => {
      if (node === cluster) report(cluster, grantProblems(cluster, this.#secrets.inline));
    };
    Aspects.of(cluster).add({ visit }, { priority: AspectPriority.READONLY });
  }

  /** Creates the permissions and resources for a workload, and returns it in the form of the spec. */
  add(scope: Construct, workload: Workload, targetGroupArns: readonly string[]): WrittenWorkload {
    const owner = workload._tasks === undefined ? 'service' : 'tasks';
    for (const [, secret] of workload._secrets) this.#secrets.allowRead(secret, owner);
    for (const { credentials } of workload._containers) if (credentials) this.#secrets.allowRead(credentials, owner);
    const roleArn = bindRole(this.#cluster, scope, workload, this.#nodePolicy);
    return workload._written(targetGroupArns, roleArn);
  }
}
