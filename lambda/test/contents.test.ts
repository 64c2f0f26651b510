/** Tests how the lifecycle function empties the bucket, with real calls. */
import { PutObjectCommand, S3Client } from '@aws-sdk/client-s3';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { createLifecycleHandler } from '../lifecycle.ts';
import { CONTEXT, startWorld, type World } from './world.ts';

let world: World;
let s3: S3Client;
beforeEach(async () => {
  world = await startWorld();
  s3 = new S3Client({
    endpoint: world.cloud.endpoint,
    region: world.cloud.region,
    forcePathStyle: true,
    credentials: world.cloud.userKeys,
  });
});
afterEach(async () => {
  s3.destroy();
  await world.stop();
});

async function ask(type: string, properties: object, physicalId?: string, more = {}): Promise<Record<string, unknown>> {
  let answer = '';
  await createLifecycleHandler(world.parts, async (_url, body) => {
    answer = body;
  })(
    {
      RequestType: type,
      ResponseURL: 'http://127.0.0.1/answer',
      StackId: 'arn:aws:cloudformation:us-east-1:123456789012:stack/s/0',
      RequestId: 'r1',
      LogicalResourceId: 'Contents',
      ResourceType: 'Custom::SynktiContents',
      ResourceProperties: properties,
      ...(physicalId === undefined ? {} : { PhysicalResourceId: physicalId }),
      ...more,
    },
    CONTEXT,
  );
  return JSON.parse(answer);
}

const left = () => world.cloud.s3.objects().map(({ key }) => key);
const OWN = { Bucket: 'synkti-web', Empty: 'true' };

async function fill(count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    await s3.send(new PutObjectCommand({ Bucket: 'synkti-web', Key: `final-logs/ä ${i}&<>.log`, Body: 'x' }));
  }
}

test('are deleted with the bucket, for all object names, and nodes are not affected', async () => {
  await fill(7);
  expect(await ask('Create', OWN)).toMatchObject({ Status: 'SUCCESS', PhysicalResourceId: 'synkti-web' });
  expect(left()).toHaveLength(7);
  expect(await ask('Delete', OWN, 'synkti-web')).toMatchObject({
    Status: 'SUCCESS',
    PhysicalResourceId: 'synkti-web',
    Reason: 'Deleted 7 object versions.',
  });
  expect(left()).toEqual([]);
  expect(world.live()).toEqual([]);
  expect(await ask('Delete', OWN, 'synkti-web')).toMatchObject({ Status: 'SUCCESS' });
});

test('are kept with the bucket, and a missing bucket does not fail the deletion', async () => {
  await fill(1);
  expect(await ask('Delete', { ...OWN, Empty: 'false' }, 'synkti-web')).toMatchObject({ Status: 'SUCCESS' });
  expect(left()).toHaveLength(1);
  expect(await ask('Delete', { ...OWN, Bucket: 'gone' }, 'gone')).toMatchObject({ Status: 'SUCCESS' });
});

test.each(['outputs/a.1/1/model', 'ended/1.jsonl', 'checkpoints/a.1/1/1.json'])(
  'are all kept if tasks have left %s, unless the app has chosen to delete that',
  async (key) => {
    const byDefault = { ...OWN, KeepsResults: 'true' };
    await fill(1);
    await s3.send(new PutObjectCommand({ Bucket: 'synkti-web', Key: `tasks/${key}`, Body: 'x' }));
    const answer = await ask('Delete', byDefault, 'synkti-web');
    expect(answer.Status).toBe('FAILED');
    expect(answer.Reason).toContain('"aws s3 rm --recursive s3://synkti-web/tasks/"');
    expect(left()).toHaveLength(2);
    expect(await ask('Delete', { ...OWN, KeepsResults: 'false' }, 'synkti-web')).toMatchObject({ Status: 'SUCCESS' });
    await fill(1);
    expect(await ask('Delete', byDefault, 'synkti-web')).toMatchObject({ Status: 'SUCCESS' });
    expect(left()).toEqual([]);
    expect(await ask('Delete', { ...byDefault, Bucket: 'gone' }, 'gone')).toMatchObject({ Status: 'SUCCESS' });
  },
);

test('have another ID when the bucket changes', async () => {
  expect(await ask('Update', { ...OWN, Bucket: 'new' }, 'synkti-web')).toMatchObject({ PhysicalResourceId: 'new' });
});

test('a change of the cluster name is rejected, so that no node of the old name is left', async () => {
  const answer = await ask('Update', { ClusterUid: 'e1' }, 'synkti/shop/e1');
  expect(answer).toMatchObject({ Status: 'FAILED', PhysicalResourceId: 'synkti/shop/e1' });
  expect(answer.Reason).toMatch(
    /Cannot rename the cluster shop. Deploy web as a new stack, and then delete the stack of shop/,
  );
  expect(world.live()).toEqual([]);
});

test('does nothing at the deletion of a resource that only a later release knows, whatever its properties', async () => {
  await fill(1);
  const later = { ResourceType: 'Custom::SynktiLater' };
  expect(await ask('Delete', OWN, 'its-id', later)).toMatchObject({ Status: 'SUCCESS', PhysicalResourceId: 'its-id' });
  expect(left()).toHaveLength(1);
  expect(await ask('Create', OWN, undefined, later)).toMatchObject({ Status: 'FAILED' });
});

test.each([
  [undefined, 'SUCCESS'],
  ['0.10.0', 'SUCCESS'],
  ['0.13.0', 'SUCCESS'],
  ['0.9.0', 'FAILED'],
])('answers an update from the release %s with %s', async (Release, Status) => {
  const before = { OldResourceProperties: { ...OWN, Release } };
  const answer = await ask('Update', { ...OWN, Release: '0.11.0' }, 'synkti-web', before);
  expect(answer).toMatchObject({ Status, PhysicalResourceId: 'synkti-web' });
  if (Status === 'FAILED') expect(answer.Reason).toMatch(/in turn, .*: 0\.10\.0, 0\.11\.0\.$/);
});
