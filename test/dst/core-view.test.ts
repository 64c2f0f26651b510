import type { EC2Client } from '@aws-sdk/client-ec2';
import { ec2Calls, ec2Client } from '@synkti/aws/ec2';
import { kindOfCode } from '@synkti/aws/errors';
import type { LaunchRequest } from '@synkti/core/cloud/calls';
import { TAG } from '@synkti/core/cloud/tags';
import { type Endpoint, startEndpoint } from '@synkti/emulator/parts';
import { world } from '@synkti/emulator/test/ec2/world';
import { anyUser, TEST_KEYS } from '@synkti/emulator/test/endpoint';
import { advance, createFleet, ec2Service, setCapacity } from '@synkti/emulator/test/internals';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { fleetRequestOf, launchAnswerOf, nodeViewOf } from './core-view.ts';

const at = world();
let endpoint: Endpoint;
let client: EC2Client;
const ec2 = ec2Calls(() => client);
const options = { abortSignal: new AbortController().signal };
const kind = (code: string) => kindOfCode(code) ?? 'unknown';

beforeAll(async () => {
  endpoint = await startEndpoint({
    host: '127.0.0.1',
    port: 0,
    services: [ec2Service({ model: at.model, context: at.ctx, canCreateRole: () => true, changed: () => {} })],
    keyOf: anyUser,
  });
  const credentials = async () => TEST_KEYS;
  client = ec2Client({ region: 'us-east-1', endpoint: endpoint.url, credentials });
});

afterAll(async () => {
  client.destroy();
  await endpoint.close();
});

const request = (generation: number, capacityType: LaunchRequest['capacityType']): LaunchRequest => ({
  token: `synkti.demo.e1.1.${generation}.0`,
  slotLaunch: { slot: 1, generation, attempt: 0 },
  capacityType,
  templateId: at.templateId,
  templateVersion: 1,
  overrides: at.model.options.zones.map(({ name, subnetId }) => ({ instanceType: 'm5.large', subnetId, zone: name })),
  tags: [
    [TAG.cluster, 'demo'],
    [TAG.clusterUid, 'e1'],
    [TAG.generation, String(generation)],
    [TAG.attempt, '0'],
    [TAG.slot, '1'],
    [TAG.token, `synkti.demo.e1.1.${generation}.0`],
  ],
});

test.each(['spot', 'on-demand'] as const)(
  'sends the same %s launch request with and without HTTP',
  async (capacityType) => {
    const launch = request(capacityType === 'spot' ? 1 : 2, capacityType);
    const { instanceIds } = await ec2.launch({ request: launch }, options);
    expect(instanceIds).toHaveLength(1);
    const direct = launchAnswerOf(launch, createFleet(at.model, fleetRequestOf(launch), at.ctx()), kind);
    expect(direct.instanceIds).toEqual(instanceIds);

    at.now += 16_000;
    advance(at.model, at.ctx());
    const record = at.model.instances.get(instanceIds[0] ?? '')?.record;
    const view = await ec2.describeNode({ instanceId: instanceIds[0] ?? '' }, options);
    expect(record && nodeViewOf(record, at.ctx().wallMs, true)).toEqual(view);
    expect(view).toMatchObject({
      state: 'running',
      slotLaunch: launch.slotLaunch,
      token: launch.token,
      lifecycle: capacityType,
    });
    expect(await ec2.findNodes({ cluster: 'demo', clusterUid: 'e1', slot: 1 }, options)).toContainEqual({
      ...view,
      statusOk: null,
    });
  },
);

test('reports every pool without capacity', async () => {
  setCapacity(at.model, { capacityType: 'spot' }, 0, 'MaxSpotInstanceCountExceeded');
  const { instanceIds, errors } = await ec2.launch({ request: request(3, 'spot') }, options);
  expect(instanceIds).toEqual([]);
  expect(errors).toHaveLength(4);
  expect(errors.map(({ kind }) => kind)).toEqual(['quota', 'quota', 'quota', 'capacity']);
  const direct = launchAnswerOf(
    request(3, 'spot'),
    createFleet(at.model, fleetRequestOf(request(3, 'spot')), at.ctx()),
    kind,
  );
  expect(direct.errors).toEqual(errors);
});
