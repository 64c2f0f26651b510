import { rmSync } from 'node:fs';
import type { RequestLaunchTemplateData } from '@aws-sdk/client-ec2';
import { parsePolicy } from '@synkti/emulator/test/internals';
import { aws_ec2 as ec2, Tags } from 'aws-cdk-lib';
import { SynktiCluster, type SynktiClusterProps } from '../../lib/index.ts';
import type { NodeRights } from '../dst/permissions.ts';
import { fill } from './resolve.ts';
import { newApp, newStack, WEB } from './synth.ts';

/** Synthesizes the cluster `web` with these instance types, in an app with these tags. */
export function nodeRights(
  types: readonly string[] = [],
  tags: Readonly<Record<string, string>> = {},
  props: Partial<SynktiClusterProps> = {},
): NodeRights {
  const app = newApp();
  const { stack, vpc } = newStack(app);
  const instanceTypes = types.map((name) => new ec2.InstanceType(name));
  new SynktiCluster(stack, 'Web', {
    vpc,
    workload: WEB,
    clusterName: 'web',
    ...props,
    capacity: { instanceTypes, ...props.capacity },
  });
  for (const [key, value] of Object.entries(tags)) Tags.of(app).add(key, value);
  const { Resources } = app.synth().getStackByName('Test').template;
  rmSync(app.outdir, { recursive: true, force: true });
  const read = (part: string, ...path: readonly string[]): unknown => {
    const [id = ''] = Object.keys(Resources).filter((one) => one.replace(/[0-9A-F]{8}$/, '') === part);
    return fill(
      path.reduce((value, key) => value[key], Resources[id].Properties),
      Resources,
    );
  };
  const ofTemplate = <K extends keyof RequestLaunchTemplateData>(name: K): RequestLaunchTemplateData[K] =>
    read('WebLaunchTemplate', 'LaunchTemplateData', name) as RequestLaunchTemplateData[K];
  return {
    policy: parsePolicy('NodePolicy', read('WebNodePolicy', 'PolicyDocument')),
    data: {
      ImageId: 'ami-0123456789abcdef0',
      SecurityGroupIds: ['sg-0123456789abcdef0'],
      IamInstanceProfile: { Name: 'nodes' },
      MetadataOptions: { InstanceMetadataTags: 'enabled' },
      TagSpecifications: ofTemplate('TagSpecifications'),
      BlockDeviceMappings: ofTemplate('BlockDeviceMappings'),
    },
  };
}
