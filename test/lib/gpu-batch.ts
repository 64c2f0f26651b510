/** GPU batch tasks on a fixed number of nodes. The data is in a bucket, and a role for CI can submit tasks. */
import { Duration, aws_ec2 as ec2, type aws_iam as iam, Size, type aws_s3 as s3 } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { RebalancePolicy, SynktiCluster, Workload } from '../../lib/index.ts';

export function gpuBatch(scope: Construct, vpc: ec2.IVpc, data: s3.IBucket, ci: iam.IRole): SynktiCluster {
  const cluster = new SynktiCluster(scope, 'Training', {
    vpc,
    clusterName: 'training',
    capacity: {
      desired: 4,
      instanceTypes: ['g5.xlarge', 'g5.2xlarge', 'g6.xlarge', 'g6.2xlarge'].map((name) => new ec2.InstanceType(name)),
      // Tasks can wait for spot capacity. A task with a deadline requests on-demand nodes if necessary.
      spotAttempts: 20,
    },
    machine: { rootVolumeSize: Size.gibibytes(200) },
    workload: Workload.tasks({
      // Limits of the smallest instance type: 24 GB of GPU memory, 16 GiB of memory.
      gpuMemory: Size.gibibytes(22),
      memory: Size.gibibytes(13),
      maxTasksPerNode: 2,
      python: '3.12',
      environment: { HF_HUB_OFFLINE: '1' },
      dataBuckets: [data],
      taskRetention: Duration.days(365),
    }),
    // Tasks continue from their checkpoints, so they do not need a standby node.
    failover: { rebalance: RebalancePolicy.IGNORE },
  });
  cluster.grantSubmit(ci);
  return cluster;
}
