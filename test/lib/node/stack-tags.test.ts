import { type Stack, Tags } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { SynktiCluster } from '../../../lib/index.ts';
import { messages, newApp, newStack, quickly, WEB } from '../synth.ts';

function tagged(tag: (stack: Stack, cluster: SynktiCluster) => void) {
  const { stack, vpc } = newStack(newApp());
  tag(
    stack,
    quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB })),
  );
  const [template] = Object.values(Template.fromStack(stack).findResources('AWS::EC2::LaunchTemplate'));
  const { TagSpecifications, MetadataOptions } = template?.Properties.LaunchTemplateData ?? {};
  const tagsOf = (type: string): string[] =>
    (TagSpecifications as { ResourceType: string; Tags: { Key: string; Value: string }[] }[])
      .filter(({ ResourceType }) => ResourceType === type)
      .flatMap((one) => one.Tags.map(({ Key, Value }) => `${Key}=${Value}`));
  return { tagsOf, metadata: MetadataOptions.InstanceMetadataTags, said: messages(stack).join('\n') };
}

it('copies the tags of the stack, except those that the app has decided on and those that could break it', () => {
  const { tagsOf, metadata, said } = tagged((stack, cluster) => {
    for (const key of ['CostCentre', 'team', 'commit', 'Cost Center', 'synkti:slot']) stack.addStackTag(key, 'stack');
    Tags.of(cluster).add('team', 'own');
    Tags.of(cluster).remove('commit');
    Tags.of(stack).add('buckets', 'x', { excludeResourceTypes: ['AWS::EC2::LaunchTemplate'] });
  });
  expect(tagsOf('instance')).toEqual(['team=own', 'CostCentre=stack']);
  for (const type of ['volume', 'network-interface']) expect(tagsOf(type)).toContain('CostCentre=stack');
  expect(metadata).toBe('enabled');
  expect(said).toMatch(/^info: .*"Cost Center"\. With such a key.*"synkti:slot"\. Their keys are reserved/);
});

it('copies none if a node has no room for all', () => {
  const { tagsOf, said } = tagged((stack) => {
    for (let index = 0; index < 40; index++) stack.addStackTag(`tag${index}`, 'x');
  });
  expect(tagsOf('instance')).toEqual([]);
  expect(said).toMatch(/^info: [^\n]*room for 30 tags[^\n]*$/);
});
