import { BUCKET, openBucket } from '@synkti/agent/test/tasks/world';
import { expect, it, onTestFinished } from 'vitest';
import { createCloud } from '../cloud.ts';

it('changes the digest only with the objects of the listed folders', async () => {
  const bucket = await openBucket();
  const cloud = createCloud(bucket.client);
  onTestFinished(() => {
    cloud.close();
    return bucket.close();
  });
  const digestAfter = async (key: string, body: string) => {
    await bucket.transfer.put(key, Buffer.from(body), { signal: AbortSignal.timeout(10_000) });
    return cloud.listingDigest([`s3://${BUCKET}/model/`, `s3://${BUCKET}/data/`]);
  };
  const first = await digestAfter('model/weights', 'one');
  expect(await digestAfter('model/weights', 'one')).toBe(first);
  expect(await digestAfter('model-2/weights', 'two')).toBe(first);
  const changed = await digestAfter('model/weights', 'two');
  expect(new Set([first, changed, await digestAfter('data/empty', '')]).size).toBe(3);
});
