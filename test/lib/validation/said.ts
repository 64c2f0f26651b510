/** Synthesizes a cluster with changed options, and returns its messages. */
import { type App, type aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import { SynktiCluster, type SynktiClusterProps } from '../../../lib/index.ts';
import { importedVpc } from '../examples.ts';
import { messages, newApp, quickly, WEB } from '../synth.ts';

export type Change = (stack: Stack, vpc: ec2.IVpc) => Partial<SynktiClusterProps>;

export function said(change: Change, after: (cluster: SynktiCluster, app: App) => void = () => {}): readonly string[] {
  const app = newApp();
  const stack = new Stack(app, 'Test', { env: { region: 'eu-west-1' } });
  const vpc = importedVpc(stack);
  const props = { vpc, workload: WEB, clusterName: 'web', ...change(stack, vpc) };
  const cluster = quickly(() => new SynktiCluster(stack, 'Web', props));
  after(cluster, app);
  return messages(stack);
}
