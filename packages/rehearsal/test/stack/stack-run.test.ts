import { type AwsEmulator, startEmulator } from '@synkti/emulator';
import { expect, it } from 'vitest';
import { Recorder } from '../../src/checks/recorder.ts';
import type { Settings } from '../../src/settings.ts';
import type { DeployedStack } from '../../src/stack/settings.ts';
import { StackRun } from '../../src/stack/stack-run.ts';
import { timings } from '../../src/timings.ts';

const USER_DATA = `#!/bin/bash
aws s3 cp s3://assets/api.zip /opt/api/files.zip
unzip -q /opt/api/files.zip -d /opt/api
aws s3 cp s3://assets/agent.mjs /opt/synkti/agent.mjs
echo '${'ab'.repeat(32)}  /opt/synkti/agent.mjs' | sha256sum --check --quiet
cat > /etc/systemd/system/synkti.service <<'UNIT'
ExecStart=/usr/bin/node /opt/synkti/agent.mjs
UNIT
systemctl enable --now synkti.service`;

const SPEC = {
  format: 1,
  version: 1,
  cluster: 'web',
  clusterUid: 'r1',
  desired: 1,
  launch: {
    templateId: '$' + '{Template}',
    templateVersion: 1,
    pools: [{ instanceType: 'm7g.large', zone: 'us-east-1a', subnetId: 'subnet-0000000000000000a' }],
  },
  workloads: [{ kind: 'process', name: 'api', command: ['/opt/api/server'], port: 8080, targetGroupArns: [] }],
  gossip: { preset: 'local', port: 7946, secretId: 'gossip' },
  bucket: 'web',
};

const template = {
  Resources: {
    Template: {
      Type: 'AWS::EC2::LaunchTemplate',
      Properties: { LaunchTemplateData: { UserData: Buffer.from(USER_DATA).toString('base64') } },
    },
    Spec: {
      Type: 'AWS::SSM::Parameter',
      Properties: { Name: '/synkti/web/spec', Type: 'String', Value: { 'Fn::Sub': JSON.stringify(SPEC) } },
    },
  },
};

const zones = [{ name: 'us-east-1a', subnetId: 'subnet-0000000000000000a' }];

async function deploy(cloud: AwsEmulator, boot: object | null) {
  const settings = { boot, workload: { name: 'api' }, timings: timings(false, null), faults: {} } as Settings;
  const workload = { environment: {} };
  const source = { name: 'Web', template, assetsDir: '.', before: [], parameters: {}, cluster: { cluster: 'web' } };
  const stack = { ...source, workload, stubs: {}, docker: true, portOf: {} } as unknown as DeployedStack;
  const recorder = new Recorder('web');
  return { stack, recorder, run: await StackRun.deploy({ cloud, settings, stack, recorder, report: () => {} }) };
}

/** Returns the program of the service in the deployed spec. */
async function programOf(cloud: AwsEmulator, boot: object | null): Promise<string | undefined> {
  const { run } = await deploy(cloud, boot);
  const [api] = run.spec.workloads;
  await run.delete();
  run.close();
  return api?.kind === 'process' ? api.command[0] : undefined;
}

it('keeps the paths of programs on booted nodes, which have their own files', async () => {
  const cloud = await startEmulator({ seed: 'paths', zones, pools: [], machine: null });
  expect(await programOf(cloud, {})).toBe('/opt/api/server');
  expect(await programOf(cloud, null)).toMatch(/node-files\/[0-9a-f]{16}\/server$/);
  await cloud.stop();
});

it('marks a denial only if a failed deployment granted the permission that its rollback took away', async () => {
  const cloud = await startEmulator({ seed: 'rollback', zones, pools: [], machine: null });
  const { run, stack, recorder } = await deploy(cloud, {});
  const { permissionLog } = cloud.iam;
  const read = (resource: string) => ({ action: 's3:GetObject', resource, context: {} });
  const allow = (resource: string) => permissionLog.allowed('Node', read(resource), []);
  const deny = (resource: string) => permissionLog.denied('Node', read(resource), null, []);
  allow('former');
  let hasStarted = false;
  recorder.onEvent(() => {
    if (hasStarted) return;
    hasStarted = true;
    queueMicrotask(() => {
      for (const resource of ['new', 'former']) allow(resource);
      deny('late');
      allow('late');
    });
  });
  const Resources = { ...template.Resources, Broken: { Type: 'AWS::SSM::Parameter', Properties: { Value: '' } } };
  Object.assign(stack, { upgrade: { current: { ...stack, template: { Resources } } } });
  run.deployApp('current', () => Promise.reject(new Error('It must fail.')));
  await expect.poll(() => run.busy).toBe(false);
  for (const resource of ['new', 'former', 'never']) deny(resource);
  const { denials } = await run.facts();
  expect(Object.fromEntries(denials.map(({ resource, isRolledBack }) => [resource, isRolledBack]))).toEqual({
    new: true,
    former: undefined,
    late: undefined,
    never: undefined,
  });
  run.close();
  await cloud.stop();
});
