/** Forwards calls for services that the emulator lacks to a real moto server. */
import { execFile, spawnSync } from 'node:child_process';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startWorld, type World } from './lambda/world.ts';
import { type Moto, motoMissing, startMoto } from './moto.ts';

const missing =
  motoMissing() ??
  (spawnSync('aws', ['--version']).status === 0 ? null : 'the AWS CLI is not on PATH (apt install awscli)');

describe('other services', { timeout: 120_000 }, () => {
  let moto: Moto;
  let world: World;

  beforeAll(async () => {
    if (missing !== null) return;
    moto = await startMoto();
    world = await startWorld({ otherServices: new URL(moto.url) });
  }, 120_000);

  afterAll(async () => {
    await world?.stop();
    moto?.stop();
  });

  const aws = async (environment: Readonly<Record<string, string | undefined>>, ...args: string[]): Promise<string> => {
    const { cloud } = world;
    const env = { PATH: process.env.PATH, HOME: cloud.runDir, ...cloud.environment, ...environment };
    const done = await promisify(execFile)('aws', [...args, '--output', 'text'], { env }).catch((error) => error);
    return `${done.stdout}${done.stderr}`.trim();
  };

  test("respond to a user, and do not replace the emulator's own services", async ({ skip }) => {
    if (missing !== null) skip(missing);
    // Test JSON, the query protocol, and REST.
    const table = ['--table-name', 'jobs', '--attribute-definitions', 'AttributeName=id,AttributeType=S'];
    const key = ['--key-schema', 'AttributeName=id,KeyType=HASH', '--billing-mode', 'PAY_PER_REQUEST'];
    world.cloud.s3.createBucket('ours');
    const [topic, zones, buckets] = await Promise.all([
      aws({}, 'sns', 'create-topic', '--name', 'alerts'),
      aws({}, 'route53', 'list-hosted-zones'),
      aws({}, 's3', 'ls'),
      aws({}, 'dynamodb', 'create-table', ...table, ...key),
    ]);
    expect(topic).toBe('arn:aws:sns:us-east-1:123456789012:alerts');
    expect(zones).not.toContain('error');
    expect(buckets).toContain('ours');
    expect(await aws({}, 'dynamodb', 'list-tables')).toContain('jobs');
    expect(world.cloud.calls()).toContainEqual(
      expect.objectContaining({ service: 'dynamodb', action: 'ListTables', code: 'OK' }),
    );
  });

  test('require permissions of the calling role', async ({ skip }) => {
    if (missing !== null) skip(missing);
    const { iam, functions } = world.cloud;
    await world.create('keys', 'export const handler = async () => process.env;');
    const outcome = await functions.invoke('keys', '{}');
    const { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN } = JSON.parse(outcome.ok ? outcome.value : '');
    const role = { AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_SESSION_TOKEN };
    iam.createRole('keys');
    iam.putRolePolicy('keys', 'read', {
      Version: '2012-10-17',
      Statement: { Effect: 'Allow', Action: 'sns:List*', Resource: 'arn:aws:sns:*:*:alerts' },
    });
    const [allowed, denied, rest] = await Promise.all([
      aws(role, 'sns', 'list-topics'),
      aws(role, 'sns', 'create-topic', '--name', 'x'),
      aws(role, 'route53', 'list-hosted-zones'),
    ]);
    expect(allowed).not.toContain('AccessDenied');
    expect(denied).toContain('not authorized to perform: sns:CreateTopic');
    expect(rest).toContain('AccessDenied');
  });
});
