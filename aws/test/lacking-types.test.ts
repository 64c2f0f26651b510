import { type LaunchRequest, lackingTypesIn } from '@synkti/core/cloud/calls';
import { expect, it } from 'vitest';
import { createCloud } from '../cloud.ts';
import { ec2Error, type Reply, startScriptedAws } from './scripted-aws.ts';

const REQUEST: LaunchRequest = {
  token: 'tok-3-18-0',
  slotLaunch: { slot: 3, generation: 18, attempt: 0 },
  capacityType: 'spot',
  templateId: 'lt-0123456789abcdef0',
  templateVersion: 7,
  overrides: ['c6i.large', 'm7i.large'].map((instanceType) => ({ instanceType, subnetId: 'subnet-a', zone: 'a' })),
  tags: [],
};

const offering = (types: string[], next = ''): Reply => ({
  body: `<R><instanceTypeOfferingSet>${types.map((type) => `<item><instanceType>${type}</instanceType></item>`).join('')}</instanceTypeOfferingSet>${next}</R>`,
});

it.each([
  ['finds the type that the Region lacks', 'InvalidParameterValue', offering(['m7i.large']), ['c6i.large'], 2],
  ['blames no type that the Region has', 'InvalidFleetConfig', offering(['c6i.large', 'm7i.large']), [], 2],
  ['blames no type after half of the list', 'InvalidFleetConfig', offering([], '<nextToken>n</nextToken>'), [], 2],
  ['stays as it is without the permission', 'InvalidFleetConfig', ec2Error(403, 'UnauthorizedOperation'), [], 2],
  ['costs no further call if it has another cause', 'RequestLimitExceeded', offering([]), [], 1],
])('a refusal that names no instance type %s', async (_, code, offerings, lacking, calls) => {
  const aws = await startScriptedAws(({ action }) => (action === 'CreateFleet' ? ec2Error(400, code) : offerings));
  try {
    const credentials = async () => ({ accessKeyId: 'AKIDEXAMPLE', secretAccessKey: 'secret' });
    const cloud = createCloud({ region: 'eu-south-2', endpoint: aws.endpoint, credentials });
    const outcome = await cloud.call({ op: 'launch', request: REQUEST }, 60_000);
    if (outcome.ok) throw new Error('The launch has succeeded.');
    expect([outcome.error.code, lackingTypesIn(outcome.error), aws.calls.length]).toEqual([code, lacking, calls]);
  } finally {
    await aws.close();
  }
});
