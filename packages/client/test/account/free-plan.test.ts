import { startEmulator } from '@synkti/emulator';
import { expect, it, onTestFinished } from 'vitest';
import { isOnFreePlan } from '../../src/account/free-plan.ts';
import { openSession } from '../../src/account/session.ts';

async function account(region: string, more: Partial<Parameters<typeof startEmulator>[0]> = {}) {
  const zones = [{ name: 'us-east-1a', subnetId: 'subnet-a' }];
  const aws = await startEmulator({ seed: 1, zones, pools: [], machine: null, ...more });
  const session = await openSession({ endpoint: aws.endpoint, region }, {});
  onTestFinished(async () => {
    session.close();
    await aws.stop();
  });
  return { aws, session };
}

it('tells the Free plan from the paid plan', async () => {
  const { aws, session } = await account('eu-central-1');
  expect(await isOnFreePlan(session)).toBe(false);
  aws.setLock({ kind: 'free-plan', isPerPool: false });
  expect(await isOnFreePlan(session)).toBe(true);
});

it('has no answer if the call fails', async () => {
  const { session } = await account('us-east-1', { faults: { lostReplies: [{ service: 'freetier', rate: 1 }] } });
  expect(await isOnFreePlan(session)).toBeNull();
});

it.each(['cn-north-1', 'us-gov-west-1'])(
  'does not ask in %s, whose keys the endpoint does not know',
  async (region) => {
    expect(await isOnFreePlan((await account(region)).session)).toBeNull();
  },
);
