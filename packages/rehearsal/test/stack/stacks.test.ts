import { startEmulator } from '@synkti/emulator';
import { expect, it } from 'vitest';
import { DeployedStacks } from '../../src/stack/stacks.ts';

const source = (name: string) => ({
  name,
  assetsDir: '.',
  template: {
    Resources: {
      Kept: {
        Type: 'AWS::SSM::Parameter',
        DeletionPolicy: 'Retain',
        Properties: { Name: `/${name}`, Type: 'String', Value: 'x' },
      },
    },
  },
});

it("deletes the cluster's stack before a stack that a later version added for it", async () => {
  const zones = [{ name: 'us-east-1a', subnetId: 'subnet-a' }];
  const cloud = await startEmulator({ seed: 'order', zones, pools: [], machine: null });
  const stacks = new DeployedStacks({ cloud, hooks: {}, parameters: {}, report: () => {} });
  await stacks.deploy([], source('cluster'));
  await stacks.deploy([source('network')], source('cluster'));
  const kept = await stacks.delete();
  expect(kept.map(({ physicalId }) => physicalId)).toEqual(['/cluster', '/network']);
  stacks.close();
  await cloud.stop();
});
