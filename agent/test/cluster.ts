import { randomBytes } from 'node:crypto';
import { CreateLaunchTemplateCommand, EC2Client } from '@aws-sdk/client-ec2';
import { CreateTargetGroupCommand, ElasticLoadBalancingV2Client } from '@aws-sdk/client-elastic-load-balancing-v2';
import { CreateSecretCommand, SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { createCloud } from '@synkti/aws/cloud';
import { launchRequest } from '@synkti/core/slots/launch';
import { parseSpec } from '@synkti/core/spec/parse';
import { type Spec, specParameterName } from '@synkti/core/spec/spec';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator, EmulatorEvent } from '@synkti/emulator/test/internals';
import { findBundles } from '@synkti/rehearsal/command';
import { findEngine, NODE_MACHINE } from '@synkti/rehearsal/test/internals';

/** A cluster of real agents, bundled as in the package, on the AWS emulator. */
export interface TestCluster {
  readonly cloud: AwsEmulator;
  readonly spec: Spec;
  readonly events: readonly EmulatorEvent[];
  stop(): Promise<void>;
}

export async function startTestCluster(options: {
  readonly nodes: number;
  /** Fields of the first workload. Default: a service that is healthy immediately. */
  readonly workload?: Readonly<Record<string, unknown>>;
  /** Replaces that service. */
  readonly workloads?: readonly Readonly<Record<string, unknown>>[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly preset?: 'lan' | 'local';
  readonly keepFiles?: boolean;
  /** Lets the agents use the Docker engine of this machine. */
  readonly docker?: boolean;
  /** The names of IAM roles to create. */
  readonly roles?: readonly string[];
  readonly roleSessionMs?: number;
}): Promise<TestCluster> {
  const containers = options.docker === true ? findEngine() : undefined;
  const bundles = findBundles();
  const zones = ['a', 'b', 'c'].map((zone) => ({ name: `us-east-1${zone}`, subnetId: `subnet-${zone}` }));
  const types = ['c7g.large', 'm7g.large'];
  const events: EmulatorEvent[] = [];
  const cloud = await startEmulator({
    seed: 7,
    zones,
    pools: zones.flatMap(({ name }) =>
      types.map((instanceType) => ({ instanceType, zone: name, spotPrice: 0.03, onDemandPrice: 0.08, capacity: null })),
    ),
    launchDelayMs: 300,
    shutdownMs: 2_000,
    machine: {
      ...NODE_MACHINE,
      containers,
      command: [process.execPath, bundles.agent],
      environment: (place) => ({ ...NODE_MACHINE.environment(place), ...options.environment }),
    },
    ...(options.roleSessionMs === undefined ? {} : { roleSessionMs: options.roleSessionMs }),
    keepFiles: options.keepFiles ?? false,
    onEvent: (event) => events.push(event),
  });
  const stop = () => cloud.stop();
  try {
    for (const name of options.roles ?? []) cloud.iam.createRole(name);
    const spec = await furnish(cloud, zones, types, options, bundles.exampleService);
    return { cloud, spec, events, stop };
  } catch (error) {
    await stop();
    throw error;
  }
}

async function furnish(
  cloud: AwsEmulator,
  zones: readonly { readonly name: string; readonly subnetId: string }[],
  types: readonly string[],
  options: Parameters<typeof startTestCluster>[0],
  service: string,
): Promise<Spec> {
  const client = { region: cloud.region, endpoint: cloud.endpoint, credentials: cloud.userKeys };
  const template = await new EC2Client(client).send(
    new CreateLaunchTemplateCommand({
      LaunchTemplateName: 'synkti-test',
      LaunchTemplateData: {
        ImageId: 'ami-0123456789abcdef0',
        IamInstanceProfile: { Name: 'synkti-node' },
        MetadataOptions: { InstanceMetadataTags: 'enabled' },
      },
    }),
  );
  const group = await new ElasticLoadBalancingV2Client(client).send(
    new CreateTargetGroupCommand({
      Name: 'test',
      Protocol: 'HTTP',
      Port: 8080,
      VpcId: 'vpc-1',
      TargetType: 'instance',
    }),
  );
  const key = randomBytes(32).toString('base64');
  await new SecretsManagerClient(client).send(
    new CreateSecretCommand({ Name: 'keyring', SecretString: JSON.stringify({ primary: key, older: [] }) }),
  );
  cloud.s3.createBucket('synkti-test');
  const text = JSON.stringify({
    format: 1,
    version: 1,
    cluster: 'test',
    clusterUid: 'e1',
    desired: options.nodes,
    launch: {
      templateId: template.LaunchTemplate?.LaunchTemplateId,
      templateVersion: 1,
      pools: zones.flatMap(({ name, subnetId }) =>
        types.map((instanceType) => ({ instanceType, zone: name, subnetId })),
      ),
      onDemandAfter: 3,
    },
    workloads: options.workloads ?? [
      {
        name: 'web',
        kind: 'process',
        command: [process.execPath, service],
        port: 8080,
        environment: {},
        health: { path: '/health', intervalMs: 500, timeoutMs: 1_000, healthyAfter: 1, unhealthyAfter: 3 },
        inFlightPath: '/in-flight',
        targetGroupArns: [group.TargetGroups?.[0]?.TargetGroupArn],
        stopTimeoutMs: 2_000,
        ...options.workload,
      },
    ],
    policy: { keepServingMs: 500, drainMs: 8_000 },
    gossip: { preset: options.preset ?? 'local', port: 7946, secretId: 'keyring' },
    bucket: 'synkti-test',
  });
  const parsed = parseSpec(text);
  if (!parsed.ok) throw new Error(parsed.error);
  await new SSMClient(client).send(
    new PutParameterCommand({ Name: specParameterName('test'), Value: text, Type: 'String' }),
  );
  const launcher = createCloud({
    region: cloud.region,
    endpoint: cloud.endpoint,
    credentials: async () => cloud.userKeys,
  });
  for (let slot = 0; slot < options.nodes; slot++) {
    const request = launchRequest(parsed.value, { slot, generation: 1, attempt: 0 });
    const outcome = await launcher.call({ op: 'launch', request }, 5_000);
    if (!outcome.ok) throw new Error(outcome.error.message);
  }
  launcher.close();
  return parsed.value;
}

/** Returns one of the agent's pages as JSON. Null if the agent does not respond. */
export async function page(insideIp: string, path: string): Promise<Record<string, unknown> | null> {
  try {
    const answer = await fetch(`http://${insideIp}:7947${path}`);
    return (await answer.json()) as Record<string, unknown>;
  } catch {
    return null;
  }
}
