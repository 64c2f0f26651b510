/** Tests how the lifecycle function selects instance types, with the emulator's EC2 API. */

import { CATALOGUE } from '@synkti/emulator';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { createLifecycleHandler } from '../lifecycle.ts';
import { CONTEXT, startWorld, type World } from './world.ts';

const zones = ['a', 'b'].map((letter) => ({ name: `us-east-1${letter}`, subnetId: `subnet-${letter}` }));
/** Only the second zone offers types of the seventh generation. */
const pools = [...CATALOGUE.keys()].map((instanceType) => ({
  instanceType,
  zone: instanceType.includes('7') ? 'us-east-1b' : 'us-east-1a',
  spotPrice: 0.03,
  onDemandPrice: 0.1,
  capacity: null,
}));

let world: World;
beforeEach(async () => {
  world = await startWorld({ zones, pools });
});
afterEach(() => world.stop());

const REQUIREMENTS = {
  architecture: 'x86_64',
  vCpus: { min: 2, max: 4 },
  memoryMiB: { min: 8192 },
  accelerators: { max: 0 },
  generations: ['current'],
  zones: ['us-east-1a', 'us-east-1b'],
  most: 5,
};

async function ask(type: string, wanted: object, physicalId?: string, before = wanted) {
  let answer = '';
  await createLifecycleHandler(world.parts, async (_url, body) => {
    answer = body;
  })(
    {
      RequestType: type,
      ResponseURL: 'http://127.0.0.1/answer',
      StackId: 'arn:aws:cloudformation:us-east-1:123456789012:stack/s/0',
      RequestId: 'r1',
      LogicalResourceId: 'InstanceTypes',
      ResourceType: 'Custom::SynktiInstanceTypes',
      ResourceProperties: { Requirements: JSON.stringify(wanted) },
      ...(type === 'Update' && { OldResourceProperties: { Requirements: JSON.stringify(before) } }),
      ...(physicalId === undefined ? {} : { PhysicalResourceId: physicalId }),
    },
    CONTEXT,
  );
  return JSON.parse(answer);
}

test('selects the same smallest types each time, and launches nothing', async () => {
  const answer = await ask('Create', REQUIREMENTS);
  expect(answer).toMatchObject({ Status: 'SUCCESS', PhysicalResourceId: 'instance types of web' });
  const types = ['m5ad.large', 'm5d.large', 'm5n.large', 'm6id.large', 'm6in.large'];
  expect(JSON.parse(answer.Data.InstanceTypes)).toEqual(types);
  expect(await ask('Update', REQUIREMENTS, 'instance types of web')).toEqual(answer);
  expect(world.live()).toEqual([]);
});

test('uses only the zones of the cluster, and keeps its ID when the requirements change', async () => {
  const answer = await ask('Update', { ...REQUIREMENTS, zones: ['us-east-1b'], most: 20 }, 'instance types of web');
  const types: string[] = JSON.parse(answer.Data.InstanceTypes);
  expect(types).toContain('m7i.large');
  expect(types.every((type) => type.includes('7'))).toBe(true);
  expect(answer.PhysicalResourceId).toBe('instance types of web');
});

test('fails when no type meets the requirements or they are invalid', async () => {
  const none = await ask('Create', { ...REQUIREMENTS, vCpus: { min: 3, max: 3 } });
  expect(none).toMatchObject({ Status: 'FAILED', Reason: expect.stringMatching(/No instance type in the Region/) });
  expect(none.Data).toBeUndefined();
  const elsewhere = await ask('Create', { ...REQUIREMENTS, zones: ['us-east-1f'] });
  expect(elsewhere.Reason).toMatch(/none is available as spot capacity in the cluster's zones/);
  const wrong = await ask('Create', { ...REQUIREMENTS, most: 0 });
  expect(wrong).toMatchObject({ Status: 'FAILED', Reason: expect.stringMatching(/most must be a whole number/) });
});

test('refuses GPUs above the ceiling, unless the cluster runs them for the same need', async () => {
  const earlier = { ...REQUIREMENTS, vCpus: { min: 90 }, accelerators: { min: 1 }, acceleratorMemoryMiB: 19_456 };
  const limited = { ...earlier, acceleratorMemoryCeilingMiB: 98_304 };
  const update = (before: object) => ask('Update', limited, 'instance types of web', before);
  const refusal = /needs 19 GiB .* is p4d.24xlarge, with 320 GiB.*InstanceType\('p4d.24xlarge'\)/;
  expect((await update(earlier)).Reason).toMatch(refusal);
  const { launch } = world.spec;
  await world.publish({
    launch: { ...launch, pools: launch.pools.slice(0, 1).map((pool) => ({ ...pool, instanceType: 'p4d.24xlarge' })) },
  });
  expect((await update(earlier)).Data.Names).toBe('p4d.24xlarge');
  expect((await update({ ...earlier, acceleratorMemoryMiB: 166_912 })).Reason).toMatch(refusal);
});

test('succeeds when the resource is deleted, with any requirements', async () => {
  expect(await ask('Delete', { nonsense: true }, 'instance types of web')).toMatchObject({ Status: 'SUCCESS' });
});
