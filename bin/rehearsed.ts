/**
 * The app whose stack `synkti rehearse` deploys, unless the user has one. The build synthesizes it, so users need no CDK.
 * `packages/rehearsal/src/stack/default-stack.ts` edits the template for each rehearsal.
 */

import { ALL_ZONES, CLUSTER, STACK, subnetOf, TYPES } from '@synkti/rehearsal/app';
import {
  App,
  DefaultStackSynthesizer,
  Duration,
  aws_ec2 as ec2,
  aws_iam as iam,
  RemovalPolicy,
  Stack,
} from 'aws-cdk-lib';
import { SynktiCluster, Workload } from '../lib/index.ts';

/** @param outdir receives the template and the asset manifest, which names the bundles in `dist` */
export function synthesizeRehearsed(outdir: string): void {
  const app = new App({ outdir, treeMetadata: false, context: { 'aws:cdk:disable-asset-staging': true } });
  const { stack, vpc } = stackIn(app, STACK);
  const cluster = new SynktiCluster(stack, 'Cluster', {
    vpc,
    clusterName: CLUSTER,
    // A rehearsal checks that its deletion leaves nothing.
    removalPolicy: RemovalPolicy.DESTROY,
    // Its programs never change, so an update has nothing to bake.
    deployment: { bakeTime: Duration.minutes(0), maxSurgePercent: 0 },
    capacity: { instanceTypes: TYPES.map(({ instanceType }) => new ec2.InstanceType(instanceType)) },
    workload: Workload.process({ command: ['node', 'service.mjs'], port: 8080, healthCheck: { path: '/health' } }),
  });
  cluster.addWorkload(Workload.tasks({ containers: false, inspection: true }));
  // In an app of their own, users grant this for the secrets and the data of their tasks.
  cluster.grantPrincipal.addToPrincipalPolicy(
    new iam.PolicyStatement({
      actions: ['secretsmanager:GetSecretValue', 's3:GetObject', 's3:ListBucket'],
      resources: ['*'],
    }),
  );
  app.synth();
}

function stackIn(app: App, name: string): { readonly stack: Stack; readonly vpc: ec2.IVpc } {
  const stack = new Stack(app, name, {
    env: { region: 'us-east-1' },
    // A trace can move the stack to another Region, so the name of the bucket contains none.
    synthesizer: new DefaultStackSynthesizer({
      fileAssetsBucketName: 'cdk-assets',
      generateBootstrapVersionRule: false,
    }),
  });
  const vpc = ec2.Vpc.fromVpcAttributes(stack, 'Vpc', {
    vpcId: 'vpc-00000000000000001',
    vpcCidrBlock: '10.0.0.0/16',
    availabilityZones: [...ALL_ZONES],
    privateSubnetIds: ALL_ZONES.map(subnetOf),
  });
  return { stack, vpc };
}
