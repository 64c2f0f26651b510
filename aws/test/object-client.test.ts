import { describe, expect, it } from 'vitest';
import { bucketAccess } from '../bucket-access.ts';
import { s3Client } from '../s3.ts';

describe('the access to a bucket', () => {
  const credentials = async () => ({ accessKeyId: 'AKIATEST', secretAccessKey: 'secret' });

  it.each([
    ['eu-west-1', 'data', 'data.s3.eu-west-1.amazonaws.com', '/'],
    ['eu-west-1', 'my.data', 's3.eu-west-1.amazonaws.com', '/my.data/'],
    ['cn-north-1', 'data', 'data.s3.cn-north-1.amazonaws.com.cn', '/'],
  ])('has the address that the SDK would use in %s for %s', async (region, bucket, hostname, path) => {
    const access = await bucketAccess(s3Client({ region, credentials }))(bucket);
    expect(access).toMatchObject({ isSecure: true, hostname, path, region, accessKeyId: 'AKIATEST' });
  });

  it('gets new credentials before the old ones expire', async () => {
    let calls = 0;
    const renewed = async () => {
      const expiration = new Date(Date.now() + (++calls < 3 ? 1_000 : 3_600_000));
      return { ...(await credentials()), sessionToken: `token ${calls}`, expiration };
    };
    const accessTo = bucketAccess(s3Client({ region: 'eu-west-1', credentials: renewed }));
    const first = await accessTo('data');
    await accessTo('data');
    const last = await accessTo('data');
    expect(first.sessionToken).not.toBe('token 3');
    expect(last.sessionToken).toBe('token 3');
    expect(await accessTo('data')).toBe(last);
  });
});
