/**
 * Synthesizes the template of a temporary cluster in this process: one stack with one SynktiCluster. So it has the
 * same permissions and functions, and is deleted in the same way, as a deployed cluster.
 */
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '@synkti/core/text/error-message';
import { Annotations, App, CfnOutput, DefaultStackSynthesizer, Duration, aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import { SynktiCluster, type SynktiClusterProps } from '../index.ts';
import { TemporaryClusterError } from './error.ts';
import { stackName } from './names.ts';
import type { Request } from './options.ts';
import type { ClusterNetwork } from './places.ts';

/** Names of the stack's outputs. */
export const OUTPUT = {
  bucket: 'Bucket',
  spec: 'SpecParameter',
  balancer: 'BalancerDns',
  listener: 'Listener',
  targets: 'Targets',
} as const;

export interface Synthesized {
  /** Compact JSON, because CloudFormation limits the size in bytes. */
  readonly template: string;
  /** Folder with the assets. */
  readonly folder: string;
  /** The parsed asset manifest. */
  readonly manifest: unknown;
  readonly warnings: readonly string[];
  remove(): Promise<void>;
}

/** The minimum interval, so that an expired lease is detected quickly. */
const RECONCILE_INTERVAL = Duration.minutes(1);

/** @throws TemporaryClusterError TEMPLATE with the validation errors of the construct */
export async function synthesize(
  request: Request,
  network: ClusterNetwork,
  env: { readonly account: string; readonly region: string },
  { context = {} }: SynthContext = {},
): Promise<Synthesized> {
  const folder = await mkdtemp(join(tmpdir(), 'synkti-borrow-'));
  const remove = (): Promise<void> => rm(folder, { recursive: true, force: true });
  try {
    const app = new App({
      outdir: folder,
      analyticsReporting: false,
      treeMetadata: false,
      stackTraces: false,
      builtinCloudFormationValidation: false,
      context: { ...context },
    });
    const name = stackName(request.name);
    const stack = new Stack(app, name, {
      env,
      description: `Temporary Synkti cluster ${request.name}, created and deleted by a program`,
      synthesizer: new DefaultStackSynthesizer({ qualifier: request.qualifier, generateBootstrapVersionRule: false }),
    });
    describe(stack, new SynktiCluster(stack, 'Cluster', propsOf(stack, request, network)));
    const artifact = app.synth().getStackArtifact(stack.artifactId);
    const messagesOf = (level: string): string[] =>
      artifact.messages.filter((message) => message.level === level).map(({ entry }) => String(entry.data));
    const [error] = messagesOf('error');
    if (error !== undefined) throw new TemporaryClusterError('TEMPLATE', error);
    return {
      template: JSON.stringify(JSON.parse(await readFile(artifact.templateFullPath, 'utf8'))),
      folder,
      manifest: JSON.parse(await readFile(join(folder, `${stack.artifactId}.assets.json`), 'utf8')),
      warnings: messagesOf('warning').map((text) => text.replace(/ \[ack: [^\]]*\]$/, '')),
      remove,
    };
  } catch (error) {
    await remove();
    if (error instanceof TemporaryClusterError) throw error;
    throw new TemporaryClusterError(
      'TEMPLATE',
      `Cannot create the template of the cluster: ${messageOf(error)}`,
      error,
    );
  }
}

function propsOf(stack: Stack, request: Request, { vpcId, cidr, subnets }: ClusterNetwork): SynktiClusterProps {
  const isPublic = subnets.every((subnet) => subnet.isPublic);
  const ids = subnets.map(({ id }) => id);
  const vpc = ec2.Vpc.fromVpcAttributes(stack, 'Vpc', {
    vpcId,
    vpcCidrBlock: cidr,
    availabilityZones: subnets.map(({ zone }) => zone),
    ...(isPublic ? { publicSubnetIds: ids } : { privateSubnetIds: ids }),
  });
  // No one adds routes to this imported VPC.
  Annotations.of(vpc).acknowledgeWarning('@aws-cdk/aws-ec2:noSubnetRouteTableId');
  const types = request.instanceTypes.map((name) => new ec2.InstanceType(name));
  return {
    vpc,
    subnets: { subnetType: isPublic ? ec2.SubnetType.PUBLIC : ec2.SubnetType.PRIVATE_WITH_EGRESS },
    clusterName: request.name,
    workload: request.workload,
    capacity: { ...request.capacity, desired: request.nodes, ...(types.length === 0 ? {} : { instanceTypes: types }) },
    machine: request.machine,
    lease: Duration.seconds(request.leaseMs / 1_000),
    // The owner itself waits until the nodes serve.
    waitForHealthyNode: false,
    // The reconciler also checks the lease.
    failover: { reconcileInterval: RECONCILE_INTERVAL, ...request.failover },
    ...(request.loadBalancing === null ? {} : { loadBalancing: request.loadBalancing }),
  };
}

/** Adds the outputs that the owner needs. */
function describe(stack: Stack, cluster: SynktiCluster): void {
  const outputs: Readonly<Record<string, string | undefined>> = {
    [OUTPUT.bucket]: cluster.bucket.bucketName,
    [OUTPUT.spec]: cluster.specParameter.parameterName,
    [OUTPUT.balancer]: cluster.loadBalancer?.loadBalancerDnsName,
    [OUTPUT.listener]: cluster.listener?.listenerArn,
    [OUTPUT.targets]: cluster.targetGroups[0]?.targetGroupArn,
  };
  for (const [id, value] of Object.entries(outputs)) if (value !== undefined) new CfnOutput(stack, id, { value });
}

/** CDK context for the synthesis, as in cdk.json. For tests and for custom bundles. */
export interface SynthContext {
  readonly context?: Readonly<Record<string, unknown>>;
}
