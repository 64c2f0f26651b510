/** The CDK app that `synkti up` deploys: the stack that `init --from` exports, with the marks by which `up` recognizes it. */
import { type App, Stack, type aws_ssm as ssm } from 'aws-cdk-lib';
import { createCluster, type Settings } from '../examples/init/up.ts';

export interface UpAppInput {
  readonly settings: Settings;
  /** These entries of the template's metadata store the settings. */
  readonly metadata: Readonly<Record<string, object>>;
  /** This text is added to the attributes of the cluster, because submitters may not read the template. */
  readonly attributes: string;
}

export function createUpStack({ settings, metadata, attributes }: UpAppInput, app?: App): Stack {
  const cluster = createCluster(settings, app);
  const stack = Stack.of(cluster);
  for (const [key, value] of Object.entries(metadata)) stack.addMetadata(key, value);
  (cluster.node.findChild('Attributes').node.defaultChild as ssm.CfnParameter).value += attributes;
  return stack;
}
