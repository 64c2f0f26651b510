/** The stacks whose policies docs/roles.md lists. */
import { join } from 'node:path';
import {
  App,
  aws_cloudwatch as cloudwatch,
  Duration,
  aws_ec2 as ec2,
  aws_ecr as ecr,
  aws_ecs as ecs,
  aws_iam as iam,
  aws_kms as kms,
  aws_logs as logs,
  RemovalPolicy,
  Size,
  Stack,
  aws_s3 as s3,
  aws_secretsmanager as secretsmanager,
  aws_stepfunctions as sfn,
  aws_sqs as sqs,
  aws_ssm as ssm,
} from 'aws-cdk-lib';
import { FileSource, ModelWeights, Scaling, SynktiCluster, SynktiSubmitTask, Workload } from '../../lib/index.ts';

export const CLUSTER = 'sample-name';

function newStack(): { readonly stack: Stack; readonly vpc: ec2.Vpc } {
  const stack = new Stack(new App(), 'Sample');
  return { stack, vpc: new ec2.Vpc(stack, 'Vpc', { maxAzs: 2 }) };
}

function grantToPeople(stack: Stack, cluster: SynktiCluster): void {
  const role = (id: string): iam.Role => new iam.Role(stack, id, { assumedBy: new iam.AccountRootPrincipal() });
  cluster.grantSubmit(role('Submitter'));
  cluster.grantRead(role('Reader'));
  cluster.grantOperate(role('Operator'));
  cluster.grantManageSecrets(role('SecretManager'));
  cluster.grantInspectTasks(role('Inspector'));
}

export function stackWithoutOptions(): Stack {
  const { stack, vpc } = newStack();
  const workload = Workload.process({ command: ['/bin/true'] });
  grantToPeople(stack, new SynktiCluster(stack, 'Web', { vpc, clusterName: CLUSTER, workload }));
  return stack;
}

export function stackWithEveryOption(): Stack {
  const { stack, vpc } = newStack();
  const encryptionKey = new kms.Key(stack, 'Key');
  const data = new s3.Bucket(stack, 'Data', { encryptionKey });
  const repository = new ecr.Repository(stack, 'Images');
  new ecr.CfnPullThroughCacheRule(stack, 'Cache', { ecrRepositoryPrefix: 'ROOT', upstreamRegistryUrl: 'quay.io' });
  const secrets = {
    TOKEN: ecs.Secret.fromSecretsManager(new secretsmanager.Secret(stack, 'Token', { encryptionKey })),
    PASSWORD: ecs.Secret.fromSsmParameter(new ssm.StringParameter(stack, 'Password', { stringValue: 'x' })),
  };
  const folder = join(import.meta.dirname, '../../examples/init/job');
  const files = [
    { source: FileSource.asset(folder), path: '/asset' },
    { source: FileSource.bucket(data, 'files'), path: '/files' },
  ];
  const cluster = new SynktiCluster(stack, 'Web', {
    vpc,
    clusterName: CLUSTER,
    capacity: { min: 0, max: 2, requirements: { vCpuMin: 2, memoryMin: Size.gibibytes(8) } },
    scaling: Scaling.queue({ tasksPerNode: 4 }),
    machine: { volumeKey: encryptionKey, imageSnapshots: true },
    workload: Workload.vllm({ model: 'Qwen/Qwen3-8B', weights: ModelWeights.bucket(data, 'model'), secrets, files }),
    workloadLogGroup: new logs.LogGroup(stack, 'Output'),
    lease: Duration.hours(2),
    removalPolicy: RemovalPolicy.DESTROY,
  });
  cluster.addDeploymentAlarm(cloudwatch.Alarm.fromAlarmName(stack, 'Errors', 'errors'));
  cluster.addScaling(Scaling.sqs(new sqs.Queue(stack, 'Orders'), { messagesPerNode: 5 }));
  cluster.addWorkload(
    Workload.tasks({
      inspection: true,
      dataBuckets: [data],
      images: [{ image: repository.repositoryUri, repository }],
    }),
  );
  const task = new SynktiSubmitTask(stack, 'Task', { cluster, task: { command: ['true'], workdir: folder } });
  new sfn.StateMachine(stack, 'Machine', { definitionBody: sfn.DefinitionBody.fromChainable(task) });
  grantToPeople(stack, cluster);
  return stack;
}
