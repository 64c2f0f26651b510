/** Follows variables and SSM secrets from the custom resource to the agent, with real calls. */

import { withStoredVariables } from '@synkti/agent/base/variables';
import { readSecret } from '@synkti/agent/start/start';
import { type Cloud, createCloud } from '@synkti/aws/cloud';
import { reservedSecrets } from '@synkti/core/spec/secrets';
import type { Spec } from '@synkti/core/spec/spec';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { createLifecycleHandler } from '../lifecycle.ts';
import { CONTEXT, startWorld, type World } from './world.ts';

let world: World;
let cloud: Cloud;
beforeEach(async () => {
  world = await startWorld();
  const { endpoint, region, userKeys } = world.cloud;
  cloud = createCloud({ endpoint, region, credentials: async () => userKeys });
});
afterEach(async () => {
  cloud.close();
  await world.stop();
});

const bucket = 'synkti-web';
const parameterArn = (name: string): string => `arn:aws:ssm:us-east-1:123456789012:parameter/${name}`;

async function deploy(RequestType: string, Programs: readonly object[]) {
  let response = '';
  const request = { ResponseURL: 'http://127.0.0.1/', StackId: 's', RequestId: 'r', LogicalResourceId: 'Variables' };
  await createLifecycleHandler(world.parts, async (_url, body) => {
    response = body;
  })(
    {
      ...request,
      RequestType,
      ResourceType: 'Custom::SynktiVariables',
      ResourceProperties: { Bucket: bucket, Programs },
    },
    CONTEXT,
  );
  return JSON.parse(response);
}

function readWith(variablesDigest: string) {
  const sidecars = [{ name: 'proxy', environment: {} }];
  const workloads = [{ kind: 'container', name: 'web', environment: { OWN: '1' }, sidecars, variablesDigest }];
  return withStoredVariables(cloud, { bucket, gossip: { secretId: 'key' }, workloads } as unknown as Spec);
}

test('each version gets its own values, also after a later one was deployed', async () => {
  const odd = 'a="b"\n\\ {{ü}}=';
  const first = await deploy('Create', [
    { Environment: [`ODD=${odd}`, 'EMPTY='], Secrets: [] },
    { Sidecar: 'proxy', Environment: [], Secrets: [`KEY=${parameterArn('proxy')}`] },
  ]);
  const second = await deploy('Update', [{ Environment: ['ODD=2'], Secrets: [] }]);
  expect(second.PhysicalResourceId).toBe(first.PhysicalResourceId);
  const former = await readWith(first.Data.Digest);
  expect(former.ok && former.value.workloads).toMatchObject([
    { environment: { OWN: '1', ODD: odd, EMPTY: '' }, sidecars: [{ secrets: { KEY: parameterArn('proxy') } }] },
  ]);
  expect(former.ok && reservedSecrets(former.value)).toEqual(['key', parameterArn('proxy')]);
  expect(await readWith(second.Data.Digest)).toMatchObject({ value: { workloads: [{ environment: { ODD: '2' } }] } });
});

test('a node does not start with an object that was changed', async () => {
  const { Digest } = (await deploy('Create', [{ Environment: ['MODE=safe'], Secrets: [] }])).Data;
  await cloud.call({ op: 'putObject', bucket, key: `variables/${Digest}.json`, body: '{"format":1}' }, 60_000);
  expect(await readWith(Digest)).toMatchObject({ ok: false, error: expect.stringContaining('changed or deleted') });
});

test('a reference that the nodes would reject fails the deployment', async () => {
  const { Status, Reason } = await deploy('Create', [{ Environment: [], Secrets: ['KEY=my-secret'] }]);
  expect([Status, Reason]).toEqual(['FAILED', expect.stringMatching(/KEY must be the ARN/)]);
});

test.each(['/shop/db/password', 'password'])(
  'the agent reads the SSM parameter %s, but not for tasks',
  async (Name) => {
    world.cloud.parameters.put({ Name, Value: 'planted', Type: 'SecureString', Overwrite: false });
    const arn = parameterArn(Name.replace(/^\//, ''));
    expect(await readSecret(cloud, arn)).toEqual({ ok: true, value: 'planted' });
    expect(await readSecret(cloud, arn, [arn])).toMatchObject({ error: expect.stringContaining('another workload') });
    expect(await readSecret(cloud, `${arn}2`)).toMatchObject({ error: expect.stringContaining('ParameterNotFound') });
  },
);
