/** The refusal of `doctor --archive` that needs an account. mistakes.test.ts has the others. */
import { existsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CreateStackCommand } from '@aws-sdk/client-cloudformation';
import { openSession } from '@synkti/client';
import { startEmulator } from '@synkti/emulator';
import { expect, it, onTestFinished, vi } from 'vitest';
import { archiveCluster } from '../src/doctor/archive.ts';

it("does not mix a cluster with another one's stack", async () => {
  const zones = [{ name: 'us-east-1a', subnetId: 'subnet-a' }];
  const cloud = await startEmulator({ seed: 1, zones, pools: [], machine: null });
  const access = { endpoint: cloud.endpoint, region: 'us-east-1' };
  const session = await openSession(access, {});
  onTestFinished(async () => {
    session.close();
    await cloud.stop();
  });
  const Properties = { Name: '/synkti/shop/spec', Type: 'String', Value: '{}' };
  const TemplateBody = JSON.stringify({ Resources: { Spec: { Type: 'AWS::SSM::Parameter', Properties } } });
  await (await session.client('cloudformation')).send(new CreateStackCommand({ StackName: 'Shop', TemplateBody }));
  await vi.waitFor(() => expect(cloud.parameters.find(Properties.Name)).not.toBeNull(), { timeout: 60_000 });
  const archive = join(tmpdir(), `synkti-${process.pid}-refused.zip`);
  await expect(archiveCluster({ ...access, archive, cluster: 'web', stack: 'Shop' })).rejects.toThrow(
    'The stack Shop has the cluster shop, not web.',
  );
  expect(existsSync(archive)).toBe(false);
});
