/** Responses of an established account that the emulator does not give. */
import { expect, it } from 'vitest';
import type { Session } from '../../src/account/session.ts';
import type { UpPlan } from '../../src/up/plan.ts';
import { checkResources } from '../../src/up/resources.ts';
import { NO_TEAM_SETTINGS } from '../../src/up/team-settings.ts';

function notesOf(respond: (region?: string) => object, settings: object = { readBuckets: ['data'] }) {
  const client = async (_: string, region?: string) => ({ send: async () => respond(region) });
  const plan = { action: 'create', before: null, after: { ...NO_TEAM_SETTINGS, ...settings } } as UpPlan;
  return checkResources({ client, region: 'us-east-1', endpoint: null } as unknown as Session, 'lab', plan);
}
const withKey = (KMSMasterKeyID: string) => ({
  ServerSideEncryptionConfiguration: { Rules: [{ ApplyServerSideEncryptionByDefault: { KMSMasterKeyID } }] },
});
const refusal = (name: string, region = 'us-east-1') =>
  Promise.reject(Object.assign(new Error(name), { name, $response: { headers: { 'x-amz-bucket-region': region } } }));

it("names a bucket's own key, also in another Region", async () => {
  expect(await notesOf(() => withKey('arn:aws:kms:us-east-1:1:alias/aws/s3'))).toEqual([]);
  expect(
    await notesOf((region) => (region === 'eu-west-1' ? withKey('key/1') : refusal('PermanentRedirect', 'eu-west-1'))),
  ).toEqual([expect.stringContaining('is in eu-west-1'), expect.stringContaining('the KMS key key/1')]);
});

it('says what it may not check, and goes on', async () => {
  expect(await notesOf(() => refusal('AccessDenied'), { writeBuckets: ['data'], policies: ['p'] })).toEqual([
    expect.stringContaining('could not check the bucket data'),
    expect.stringContaining('could not check the policy p'),
  ]);
});
