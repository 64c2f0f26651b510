import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { findBundles } from '@synkti/rehearsal/command';
import { App, Duration, aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import {
  type CapacityOptions,
  type FailoverOptions,
  SynktiCluster,
  type SynktiClusterProps,
  Workload,
} from '../../lib/index.ts';

/** Synthesizes a stack with a cluster and a load balancer. Returns the path of its template. */
export function synthesizeCluster(
  folder: string,
  capacity: CapacityOptions,
  workload = Workload.container({ image: 'nginx', port: 8080, healthCheck: { path: '/health' } }),
  failover: FailoverOptions = {},
  more: Partial<SynktiClusterProps> = {},
): string {
  const { agent } = findBundles();
  const outdir = join(folder, 'cdk.out');
  const app = new App({
    outdir,
    builtinCloudFormationValidation: false,
    treeMetadata: false,
    analyticsReporting: false,
    context: { 'synkti:bundles': join(agent, '..') },
  });
  const stack = new Stack(app, 'Rehearsed', { env: { region: 'eu-west-1' } });
  const vpc = new ec2.Vpc(stack, 'Vpc', { availabilityZones: ['eu-west-1a', 'eu-west-1b'], natGateways: 1 });
  // A bake time would add a minute to each update.
  const deployment = { bakeTime: Duration.minutes(0), maxSurgePercent: 0 };
  new SynktiCluster(stack, 'Web', { vpc, capacity, workload, failover, deployment, ...more });
  app.synth();
  const template = readdirSync(outdir).find((name) => name.endsWith('.template.json'));
  return join(outdir, template ?? '');
}
