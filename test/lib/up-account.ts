/** An emulated account, into which tests deploy the parts of a stack of `up` that commands read. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CreateStackCommand, UpdateStackCommand } from '@aws-sdk/client-cloudformation';
import { openSession, type Session } from '@synkti/client';
import { findStack } from '@synkti/client/stacks';
import { bucketsOf, METADATA_KEY, type UpRecord, upAttributes } from '@synkti/client/up';
import { specOf } from '@synkti/core/test/fixtures';
import { startEmulator } from '@synkti/emulator';
import type { AwsEmulator } from '@synkti/emulator/test/internals';
import { offerTypesOfUp } from '@synkti/rehearsal/test/internals';
import { afterAll, afterEach, beforeAll, beforeEach, expect, vi } from 'vitest';
import { PLAIN } from './up-app.ts';

export let root: string;
export const [StackName, zone, subnetId] = ['synkti-default', 'us-east-1a', 'subnet-0123456789abcdef0'];
export const IMAGE = '/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-6.12-x86_64';
export const base = specOf({ cluster: 'default' });
export const SMALL = {
  ...PLAIN,
  release: '0.10.0',
  gpus: [],
  maxVcpus: 5,
  python: '3.13',
  zones: [zone],
  types: ['m6i.xlarge'],
};
export const WITH_T4 = { ...SMALL, gpus: ['T4'], types: ['m6i.xlarge', 'g4dn.xlarge'] };

export let emulator: AwsEmulator;
export let session: Session;
export let printed: { stdout: string; stderr: string };

/** Gives each test of the calling file a new account. */
export function useAccount(): void {
  beforeAll(() => {
    root = mkdtempSync(join(tmpdir(), 'synkti-up-'));
  });
  beforeEach(async () => {
    emulator = await startEmulator({
      seed: 1,
      zones: [
        { name: zone, subnetId },
        { name: 'us-east-1b', subnetId: 'subnet-b' },
      ],
      pools: [],
      machine: null,
    });
    offerTypesOfUp(emulator);
    // From another home folder, the emulator does not look like a rehearsal, so the CDK gets the bootstrap.
    for (const [name, value] of Object.entries({ ...emulator.environment, HOME: root, SYNKTI_CLUSTER: '' })) {
      vi.stubEnv(name, value);
    }
    session = await openSession({});
    printed = { stdout: '', stderr: '' };
    for (const name of ['stdout', 'stderr'] as const) {
      vi.spyOn(process[name], 'write').mockImplementation((part) => {
        printed[name] += part;
        return true;
      });
    }
  });
  afterEach(async () => {
    vi.restoreAllMocks();
    vi.unstubAllEnvs();
    session.close();
    await emulator.stop();
  });
  afterAll(() => rmSync(root, { recursive: true }));
}

export async function deploy(record: UpRecord, { isOfApp = false, fails = false } = {}): Promise<void> {
  const environment = { SYNKTI_PYTHON: record.python, SYNKTI_DATA_BUCKETS: bucketsOf(record).join(' ') };
  const spec = {
    ...base,
    desired: 0,
    launch: { ...base.launch, pools: record.types.map((instanceType) => ({ instanceType, zone, subnetId })) },
    scaling: { min: 0, max: 20, totalVCpuMax: record.maxVcpus, targets: [{ metric: 'tasks', perNode: 1 }] },
    workloads: [{ kind: 'tasks', name: 'tasks', environment, gpuMemoryMiB: 15_360 * record.gpus.length }],
  };
  const parameter = (name: string, Value: string) => ({
    Type: 'AWS::SSM::Parameter',
    DependsOn: 'Bucket',
    Properties: { Name: `/synkti/default/${name}`, Type: 'String', Value },
  });
  const TemplateBody = JSON.stringify({
    Metadata: isOfApp ? {} : { [METADATA_KEY]: record },
    Parameters: { Image: { Type: 'AWS::SSM::Parameter::Value<AWS::EC2::Image::Id>', Default: IMAGE } },
    Resources: {
      Bucket: { Type: 'AWS::S3::Bucket', DeletionPolicy: 'Retain', Properties: { BucketName: base.bucket } },
      Spec: parameter('spec', JSON.stringify(spec)),
      Attributes: parameter(
        fails ? 'spec' : 'attributes',
        `a,features=onDemand gpuModels cpus${isOfApp ? '' : upAttributes(record)}`,
      ),
    },
  });
  const client = await session.client('cloudformation');
  if ((await findStack(client, StackName)) === null)
    await client.send(new CreateStackCommand({ StackName, TemplateBody }));
  else await client.send(new UpdateStackCommand({ StackName, TemplateBody }));
  await expect.poll(async () => (await findStack(client, StackName))?.StackStatus).toMatch(/_COMPLETE$/);
}
