/** Checks that boto3 and the AWS CLI work with the emulator, and receive AWS's codes and messages. */
import { execFile, spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { AWS_CLI } from '@synkti/testing/programs';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { startWorld, type World } from './lambda/world.ts';

const works = (command: string, ...args: string[]): boolean =>
  spawnSync(command, args, { stdio: 'ignore' }).status === 0;

describe('other clients', { timeout: 120_000 }, () => {
  let world: World;

  beforeAll(async () => {
    world = await startWorld();
    const { iam } = world.cloud;
    iam.createRole('untrusting');
    world.permit('arn:aws:iam::123456789012:role/untrusting', 'sts:AssumeRole', 'ec2.amazonaws.com');
  });
  afterAll(() => world.stop());

  const run = (command: string, ...args: string[]) => {
    const { cloud } = world;
    const env = { PATH: process.env.PATH, HOME: cloud.runDir, ...cloud.environment };
    return promisify(execFile)(command, args, { env });
  };

  test("boto3 receives AWS's responses", async ({ skip }) => {
    if (!works('python3', '-c', 'import boto3')) skip('python3 with boto3 is missing (pip install boto3)');
    expect((await run('python3', join(import.meta.dirname, 'boto3_witness.py'))).stdout).toBe('boto3 agrees\n');
  });

  test.skipIf(AWS_CLI === null)(
    'the AWS CLI launches an instance, and lists it and a file',
    { tags: 'aws-cli' },
    async () => {
      const aws = async (line: string) => (await run('aws', ...line.split(' '))).stdout;
      await aws('ec2 create-launch-template --launch-template-name web --launch-template-data ImageId=ami-12345678');
      const fleet = {
        Type: 'instant',
        TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: 'spot' },
        LaunchTemplateConfigs: [
          {
            LaunchTemplateSpecification: { LaunchTemplateName: 'web', Version: '1' },
            Overrides: [{ InstanceType: 'm5.large', SubnetId: 'subnet-a' }],
          },
        ],
        TagSpecifications: [{ ResourceType: 'instance', Tags: [{ Key: 'token', Value: 't' }] }],
      };
      const [id] = JSON.parse(await aws(`ec2 create-fleet --cli-input-json ${JSON.stringify(fleet)}`)).Instances[0]
        .InstanceIds;
      const instances = JSON.parse(await aws('ec2 describe-instances --filters Name=tag:token,Values=t'));
      expect(instances.Reservations[0].Instances[0].InstanceId).toBe(id);
      expect(await aws(`ec2 describe-tags --filters Name=resource-id,Values=${id} --output text`)).toContain('token');
      world.cloud.s3.createBucket('bucket');
      await aws('s3api put-object --bucket bucket --key a/b');
      expect(await aws('s3 ls --recursive s3://bucket')).toContain('a/b');
    },
  );

  test.skipIf(AWS_CLI === null)("the AWS CLI prints AWS's errors", { tags: 'aws-cli' }, async () => {
    const errors = await Promise.all(
      [
        // Version 1 of the AWS CLI ignores AWS_ENDPOINT_URL for SQS.
        ['sqs', 'get-queue-url', '--queue-name', 'none', '--endpoint-url', world.cloud.endpoint],
        ['ssm', 'get-parameter', '--name', '/none'],
        ['ec2', 'describe-launch-templates', '--launch-template-ids', 'lt-12345678'],
      ].map((args) =>
        run('aws', ...args).then(
          () => '',
          ({ stderr }) => String(stderr).trim(),
        ),
      ),
    );
    expect(errors).toEqual([
      expect.stringContaining('(AWS.SimpleQueueService.NonExistentQueue)'),
      expect.stringContaining('(ParameterNotFound) when calling the GetParameter operation'),
      expect.stringContaining('At least one of the launch templates specified in the request does not exist.'),
    ]);
  });
});
