import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { withCredentials } from '../src/up/cdk-credentials.ts';

/** The CDK uses this provider chain of the AWS SDK. */
const ASK_TWICE = `const provider = require('@aws-sdk/credential-provider-node').defaultProvider();
provider().then(async (first) => {
  await new Promise((resolve) => setTimeout(resolve, (first.expiration ?? 0) - Date.now() + 50));
  console.log(first.accessKeyId, (await provider()).accessKeyId);
});`;
const OTHER_ACCOUNT = { AWS_ACCESS_KEY_ID: 'other', AWS_SECRET_ACCESS_KEY: 'other', AWS_PROFILE: 'other' };
const keysIn = async (env: NodeJS.ProcessEnv) =>
  (await promisify(execFile)(process.execPath, ['-e', ASK_TWICE], { env })).stdout.trim().split(' ');

it('passes lasting keys as they are', async () => {
  const provider = async () => ({ accessKeyId: 'ours', secretAccessKey: 'secret' });
  expect(await withCredentials(provider, OTHER_ACCOUNT, keysIn)).toEqual(['ours', 'ours']);
});

it('gives a running program new keys after its first ones have expired, and gives others none', async () => {
  let count = 0;
  const provider = async () => ({
    accessKeyId: `ours-${count++}`,
    secretAccessKey: 'secret',
    expiration: new Date(Date.now() + 500),
  });
  const url = await withCredentials(provider, OTHER_ACCOUNT, async (env) => {
    const keys = await keysIn(env);
    expect([new Set(keys).size, keys.join()]).toEqual([2, expect.stringMatching(/^ours-\d+,ours-\d+$/)]);
    const address = env.AWS_CONTAINER_CREDENTIALS_FULL_URI ?? '';
    for (const authorization of ['', '0'.repeat(64)]) {
      expect((await fetch(address, { headers: { authorization } })).status).toBe(403);
    }
    return address;
  });
  await expect(fetch(url)).rejects.toThrow();
});
