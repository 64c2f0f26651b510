/** Tests the roles that a caller assumes, with the SDK client. */
import { AssumeRoleCommand, GetCallerIdentityCommand, STSClient } from '@aws-sdk/client-sts';
import { wallMs } from '@synkti/core/time';
import { expect, it } from 'vitest';
import { IamDirectory } from '../src/iam/directory.ts';
import { CredentialIssuer } from '../src/imds/credentials.ts';
import { stsService } from '../src/sts/service.ts';
import { startEndpoint } from '../src/wire/server.ts';
import { anyUser, clientConfig } from './endpoint.ts';

it('AssumeRole issues credentials only for a known role', async () => {
  const now = () => wallMs(0);
  const iam = new IamDirectory('123456789012');
  const { arn } = iam.createRole('reader');
  const credentials = new CredentialIssuer();
  const endpoint = await startEndpoint({
    host: '127.0.0.1',
    port: 0,
    services: [stsService({ iam, credentials, now })],
    keyOf: (accessKeyId, token) => credentials.keyOf(accessKeyId, token, now()) ?? anyUser(accessKeyId),
  });
  const config = clientConfig(endpoint.url);
  const user = new STSClient(config);
  const assume = (RoleArn: string) => user.send(new AssumeRoleCommand({ RoleArn, RoleSessionName: 'ada' }));
  const { Credentials, AssumedRoleUser } = await assume(arn);
  expect(AssumedRoleUser?.Arn).toBe('arn:aws:sts::123456789012:assumed-role/reader/ada');
  const reader = new STSClient({
    ...config,
    credentials: {
      accessKeyId: Credentials?.AccessKeyId ?? '',
      secretAccessKey: Credentials?.SecretAccessKey ?? '',
      sessionToken: Credentials?.SessionToken ?? '',
    },
  });
  expect((await reader.send(new GetCallerIdentityCommand({}))).Arn).toBe(AssumedRoleUser?.Arn);
  await expect(assume(`${arn}s`)).rejects.toMatchObject({ name: 'AccessDenied' });
  for (const client of [user, reader]) client.destroy();
  await endpoint.close();
});
