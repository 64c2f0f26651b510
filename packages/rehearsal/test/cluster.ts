import { CreateLaunchTemplateCommand, EC2Client } from '@aws-sdk/client-ec2';
import {
  CreateListenerCommand,
  CreateLoadBalancerCommand,
  CreateTargetGroupCommand,
  ElasticLoadBalancingV2Client,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import { CreateSecretCommand, SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { clientOptions } from '@synkti/aws/client';
import { createCloud } from '@synkti/aws/cloud';
import { launchRequest } from '@synkti/core/slots/launch';
import { parseSpec } from '@synkti/core/spec/parse';
import { type Spec, specParameterName } from '@synkti/core/spec/spec';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator, EmulatorOptions } from '@synkti/emulator/test/internals';
import { CLUSTER, locationOf, subnetOf } from '../src/pools.ts';
import { clientConfig } from '../src/stage.ts';

export interface TestCluster {
  readonly cloud: AwsEmulator;
  readonly spec: Spec;
}

/**
 * Starts the cluster of a rehearsal without programs on its nodes and without fallback functions, so that only the test
 * acts.
 *
 * @param more workloads beside the service
 */
export async function startCluster(
  nodes: number,
  emulator: Partial<EmulatorOptions> = {},
  ...more: readonly object[]
): Promise<TestCluster> {
  const { zones, pools } = locationOf([]);
  const cloud = await startEmulator({
    seed: 1,
    zones: zones.map((name) => ({ name, subnetId: subnetOf(name) })),
    pools: pools.map((pool) => ({ ...pool, capacity: null })),
    launchDelayMs: 10,
    machine: null,
    ...emulator,
  });
  const options = clientOptions(clientConfig(cloud), 3);
  const [ec2, elb] = [new EC2Client(options), new ElasticLoadBalancingV2Client(options)];
  const [secrets, ssm] = [new SecretsManagerClient(options), new SSMClient(options)];
  const bucket = `synkti-${CLUSTER}`;
  cloud.s3.createBucket(bucket);
  const secretId = `synkti/${CLUSTER}/gossip`;
  const keys = { primary: Buffer.alloc(32).toString('base64'), older: [] };
  await secrets.send(new CreateSecretCommand({ Name: secretId, SecretString: JSON.stringify(keys) }));
  const group = { Name: bucket, Protocol: 'HTTP', Port: 8080, VpcId: 'vpc-1', TargetType: 'instance' } as const;
  const { TargetGroups } = await elb.send(new CreateTargetGroupCommand(group));
  const TargetGroupArn = TargetGroups?.[0]?.TargetGroupArn ?? '';
  const { LoadBalancers } = await elb.send(
    new CreateLoadBalancerCommand({ Name: bucket, Scheme: 'internal', Subnets: zones.map(subnetOf) }),
  );
  await elb.send(
    new CreateListenerCommand({
      LoadBalancerArn: LoadBalancers?.[0]?.LoadBalancerArn,
      Protocol: 'HTTP',
      Port: 80,
      DefaultActions: [{ Type: 'forward', TargetGroupArn }],
    }),
  );
  const template = await ec2.send(
    new CreateLaunchTemplateCommand({
      LaunchTemplateName: bucket,
      LaunchTemplateData: {
        ImageId: 'ami-00000000000000001',
        IamInstanceProfile: { Name: bucket },
        MetadataOptions: { HttpTokens: 'required', HttpPutResponseHopLimit: 2, InstanceMetadataTags: 'enabled' },
      },
    }),
  );
  const service = { kind: 'process', name: 'example', command: ['node', 'service.mjs'], port: 8080 };
  const text = JSON.stringify({
    format: 1,
    version: 1,
    cluster: CLUSTER,
    clusterUid: 'r1',
    desired: nodes,
    launch: {
      templateId: template.LaunchTemplate?.LaunchTemplateId,
      templateVersion: 1,
      pools: pools.map(({ instanceType, zone }) => ({ instanceType, zone, subnetId: subnetOf(zone) })),
      onDemandAfter: 2,
    },
    workloads: [{ ...service, health: { path: '/health' }, targetGroupArns: [TargetGroupArn] }, ...more],
    gossip: { preset: 'local', port: 7946, secretId },
    bucket,
  });
  await ssm.send(new PutParameterCommand({ Name: specParameterName(CLUSTER), Type: 'String', Value: text }));
  for (const client of [ec2, elb, secrets, ssm]) client.destroy();
  const spec = parseSpec(text);
  if (!spec.ok) throw new Error(spec.error);
  const aws = createCloud(clientConfig(cloud));
  for (let slot = 0; slot < nodes; slot++) {
    const request = launchRequest(spec.value, { slot, generation: 1, attempt: 0 });
    const answer = await aws.call({ op: 'launch', request }, 60_000);
    if (!answer.ok) throw new Error(answer.error.message);
  }
  aws.close();
  return { cloud, spec: spec.value };
}
