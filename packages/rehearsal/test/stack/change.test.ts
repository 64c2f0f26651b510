import { describe, expect, it } from 'vitest';
import { withDesired, withNewLaunchTemplate } from '../../src/stack/change.ts';

const parameter = (...parts: readonly (string | object)[]) => ({
  Type: 'AWS::SSM::Parameter',
  Properties: { Value: { 'Fn::Join': ['', parts] } },
});
const spec = (cluster: string, desired: number) =>
  parameter(
    `{"format":1,"cluster":"${cluster}","desired":${desired},"launch":{"templateId":"`,
    { Ref: 'T' },
    '","templateVersion":',
    { 'Fn::GetAtt': ['T', 'LatestVersionNumber'] },
    '},"workloads":[]}',
  );
const launchTemplate = (cluster: string, data: object = {}) => ({
  Type: 'AWS::EC2::LaunchTemplate',
  Properties: {
    LaunchTemplateData: {
      ...data,
      TagSpecifications: [{ ResourceType: 'instance', Tags: [{ Key: 'synkti:cluster', Value: cluster }] }],
    },
  },
});
const template = {
  Resources: { A: spec('web', 6), B: spec('batch', 2), T: launchTemplate('web'), U: launchTemplate('batch') },
};

describe('template changes', () => {
  it('change only the size of one cluster', () => {
    expect(withDesired(template, 'web', 9)).toEqual({ Resources: { ...template.Resources, A: spec('web', 9) } });
    expect(() => withDesired(template, 'none', 9)).toThrow('--scale cannot change the cluster none');
  });

  it('change the digest of the launch template in the spec', () => {
    const digest = (value: string) =>
      parameter(`{"format":1,"cluster":"web","workloads":[],"launch":{"templateDigest":"${value}"}}`);
    const changed = withNewLaunchTemplate({ Resources: { A: digest('a1'), T: launchTemplate('web') } }, 'web');
    expect(changed).toMatchObject({ Resources: { A: digest('xa1') } });
  });

  it('change the disk size, or detailed monitoring if there is no disk', () => {
    const changed = withNewLaunchTemplate(template, 'batch') as typeof template;
    expect(changed.Resources.T).toEqual(template.Resources.T);
    expect(changed.Resources.U).toEqual(launchTemplate('batch', { Monitoring: { Enabled: true } }));
    const disk = (VolumeSize: number) => ({
      BlockDeviceMappings: [{ DeviceName: 'x', Ebs: { VolumeSize, Encrypted: true } }],
    });
    const withDisk = { Resources: { T: launchTemplate('web', disk(8)) } };
    const larger = withNewLaunchTemplate(withDisk, 'web') as { Resources: { T: { Properties: object } } };
    expect(larger.Resources.T.Properties).toMatchObject({ LaunchTemplateData: disk(9) });
    expect(() => withNewLaunchTemplate(template, 'none')).toThrow('the template has none for the cluster none');
  });
});
