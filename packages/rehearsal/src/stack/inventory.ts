/** Lists all resources of the emulator, to prove that a deletion was complete. */

import { DescribeLaunchTemplatesCommand, EC2Client } from '@aws-sdk/client-ec2';
import { ListBucketsCommand, S3Client } from '@aws-sdk/client-s3';
import { DescribeSecretCommand, SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { type ClientConfig, clientOptions } from '@synkti/aws/client';
import type { AwsEmulator, Standing } from '@synkti/emulator';

/** A user creates this bucket to run `cdk deploy` against a kept rehearsal. It belongs to no stack of the app. */
const CDK_ASSETS = /^cdk-\w+-assets-\d{12}-/;

/**
 * Returns names such as `queue web-events`.
 *
 * @param standing the resources before the deletion, because the emulator cannot list parameters, and users' secrets outlive the stack
 */
export async function remainingResources(
  standing: readonly Standing[],
  cloud: AwsEmulator,
  config: ClientConfig,
): Promise<string[]> {
  const options = clientOptions(config, 3);
  const ec2 = new EC2Client(options);
  const s3 = new S3Client({ ...options, forcePathStyle: true });
  const secrets = new SecretsManagerClient(options);
  const hasSecret = (SecretId: string): Promise<boolean> =>
    secrets.send(new DescribeSecretCommand({ SecretId })).then(
      () => true,
      () => false,
    );
  try {
    const [templates, buckets] = await Promise.all([
      ec2.send(new DescribeLaunchTemplatesCommand({})),
      s3.send(new ListBucketsCommand({})),
    ]);
    const listed = [
      ...cloud
        .instances()
        .filter(({ state }) => state !== 'terminated')
        .map(({ instanceId, state }) => `instance ${instanceId} (${state})`),
      ...cloud.elb.balancers().map(({ name }) => `load balancer ${name}`),
      ...cloud.elb.targetGroups().map(({ arn }) => `target group ${arn.split('/')[1] ?? arn}`),
      ...cloud.queues.list().map(({ name }) => `queue ${name}`),
      ...cloud.functions.list().map(({ FunctionName }) => `function ${FunctionName}`),
      ...cloud.bus.rules().map(({ Name }) => `rule ${Name}`),
      ...cloud.iam.roles().map(({ name }) => `role ${name}`),
      ...(templates.LaunchTemplates ?? []).map(({ LaunchTemplateName }) => `launch template ${LaunchTemplateName}`),
      ...(buckets.Buckets ?? []).flatMap(({ Name = '' }) => (CDK_ASSETS.test(Name) ? [] : `bucket ${Name}`)),
    ].sort();
    for (const { type, physicalId: id } of standing) {
      if (type === 'AWS::SSM::Parameter' && cloud.parameter(id) !== null) listed.push(`parameter ${id}`);
      if (type === 'AWS::SecretsManager::Secret' && (await hasSecret(id))) listed.push(`secret ${id}`);
    }
    return listed;
  } finally {
    for (const client of [ec2, s3, secrets]) client.destroy();
  }
}
