/** `synkti verify-aws` as it ships, against the emulator. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CloudFormationClient, CreateStackCommand } from '@aws-sdk/client-cloudformation';
import { CreateFleetCommand, CreateLaunchTemplateCommand, EC2Client } from '@aws-sdk/client-ec2';
import { AssumeRoleCommand, STSClient } from '@aws-sdk/client-sts';
import { type AwsBehavior, UNVERIFIED_BEHAVIOR } from '@synkti/aws/behavior';
import { permissionsFor, type Report } from '@synkti/diagnostics/experiments';
import { eventually } from '@synkti/emulator/test/eventually';
import type { AwsEmulator, EmulatorOptions } from '@synkti/emulator/test/internals';
import { afterEach, describe, expect, it } from 'vitest';
import { Run } from '../spawn.ts';
import { canBoot, clientConfig, leftIn, startVerifyEmulator } from './emulator.ts';

const LIMIT = { timeout: 120_000 };
const open: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  for (const one of open.splice(0).reverse()) await one.stop();
});

async function emulator(options: Partial<EmulatorOptions> = {}): Promise<AwsEmulator> {
  const cloud = await startVerifyEmulator(options);
  open.push(cloud);
  return cloud;
}

/** Runs the command; its report is on stdout. */
function verify(cloud: AwsEmulator, args: readonly string[], environment: Readonly<Record<string, string>> = {}): Run {
  const folder = mkdtempSync(join(tmpdir(), 'verify-aws-'));
  const output = join(folder, 'report.json');
  // The endpoint comes from the environment, like the keys: --endpoint would select the emulator's own keys.
  const run = new Run(['verify-aws', '--output', output, ...args], {
    ...cloud.environment,
    ...environment,
  });
  open.push({
    stop: async () => {
      await run.cleanUp();
      rmSync(folder, { recursive: true });
    },
  });
  return run;
}

describe('the report', () => {
  const names = Object.keys(UNVERIFIED_BEHAVIOR) as (keyof AwsBehavior)[];
  const most = Math.max(...names.map((name) => UNVERIFIED_BEHAVIOR[name].length));
  /** Together they have every value of every setting. */
  const variants = Array.from({ length: most }, (_, i) =>
    Object.fromEntries(names.map((name) => [name, UNVERIFIED_BEHAVIOR[name][i % UNVERIFIED_BEHAVIOR[name].length]])),
  );

  it.each(variants)('names exactly the answers that the emulator gives: %o', LIMIT, async (behavior) => {
    const cloud = await emulator({ behavior });
    const only = canBoot ? 'parameters,tokens,pools,conditions,boot' : 'parameters,tokens,pools,conditions';
    const { code, out, err } = await verify(cloud, ['--yes', '--json', '--only', only]).ended;
    expect(code, out + err).toBe(0);
    const { sourceInstanceArnKey, ...others } = behavior;
    const { behavior: found, measured } = JSON.parse(out) as Report;
    expect(found).toEqual(canBoot ? behavior : others);
    if (canBoot) expect(measured.agentMs).toBeGreaterThan(measured.userDataMs ?? Number.NaN);
    expect(await leftIn(cloud)).toEqual([]);
  });
});

it('shows that the volume of a launch has every field, and that an override replaces the mapping', LIMIT, async () => {
  const cloud = await emulator({ machine: null });
  const { code, out, err } = await verify(cloud, ['--yes', '--json', '--only', 'volumes']).ended;
  expect(code, out + err).toBe(0);
  expect((JSON.parse(out) as Report).experiments).toMatchObject([
    {
      volumeOverride: 'kept',
      notes: [
        'with every field: 10 GiB, 3100 IOPS, 140 MiB/s, encrypted with alias/aws/ebs',
        'with only a size: 10 GiB, 3000 IOPS, 125 MiB/s, not encrypted. So an override replaces the mapping of the template',
      ],
    },
  ]);
  expect(await leftIn(cloud)).toEqual([]);
});

it('measures lags within those of the emulator', LIMIT, async () => {
  if (!canBoot) {
    process.stdout.write('aws, curl or python3 is not on PATH: instances cannot run their user data.\n');
    return;
  }
  const [describeLagMs, deregistrationLagMs] = [5_000, 4_000];
  const cloud = await emulator({ faults: { describeLagMs }, balancer: { timeScale: 0.05, deregistrationLagMs } });
  const { code, out, err } = await verify(cloud, ['--yes', '--json', '--only', 'lag,balancer']).ended;
  expect(code, out + err).toBe(0);
  const { measured } = JSON.parse(out) as Report;
  for (const [found, most] of [
    [measured.describeLagMs, describeLagMs],
    [measured.tagLagMs, describeLagMs],
    [measured.deregistrationLagMs, deregistrationLagMs],
  ] as const) {
    expect(found).toBeGreaterThan(0);
    expect(found).toBeLessThanOrEqual(most);
  }
});

describe('what a run creates', () => {
  const tokens = ['--yes', '--only', 'tokens,clock'];

  it('is removed after Ctrl-C', LIMIT, async () => {
    const cloud = await emulator({ machine: null });
    const run = verify(cloud, tokens);
    await run.shows('What does a repeated client token');
    run.child.kill('SIGINT');
    const { code, err } = await run.ended;
    expect(code, err).toBe(130);
    expect(await leftIn(cloud)).toEqual([]);
  });

  it('is removed by the next run, or by --clean-up, when the command was killed', LIMIT, async () => {
    const cloud = await emulator({ machine: null });
    for (const next of [['--clean-up'], ['--yes', '--only', 'clock']]) {
      const killed = verify(cloud, tokens);
      await killed.shows('What does a repeated client token');
      const runs = () => cloud.instances().some(({ state }) => state !== 'terminated');
      await eventually('an instance', runs, LIMIT.timeout);
      killed.child.kill('SIGKILL');
      await killed.ended;
      expect(await leftIn(cloud)).toContain('synkti-verify-aws');
      const { code, out, err } = await verify(cloud, next).ended;
      expect(code, out + err).toBe(0);
      expect(await leftIn(cloud)).toEqual([]);
    }
  });

  it('is removed when answers get lost and reads lag', LIMIT, async () => {
    const faults = { lostReplies: [{ rate: 0.3 }], describeLagMs: 500 };
    const cloud = await emulator({ machine: null, faults });
    const { code, out, err } = await verify(cloud, tokens).ended;
    expect([0, 1], out + err).toContain(code);
    expect(await leftIn(cloud)).toEqual([]);
  });
});

describe('resources of others', () => {
  it('keep running', LIMIT, async () => {
    const cloud = await emulator({ machine: null });
    const ec2 = new EC2Client(clientConfig(cloud));
    await ec2.send(new CreateLaunchTemplateCommand({ LaunchTemplateName: 'web', LaunchTemplateData: {} }));
    await ec2.send(
      new CreateFleetCommand({
        Type: 'instant',
        LaunchTemplateConfigs: [
          {
            LaunchTemplateSpecification: { LaunchTemplateName: 'web', Version: '1' },
            Overrides: [{ InstanceType: 't3.nano', SubnetId: 'subnet-a' }],
          },
        ],
        TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: 'on-demand' },
      }),
    );
    ec2.destroy();
    const { code, out, err } = await verify(cloud, ['--yes', '--only', 'tokens']).ended;
    expect(code, out + err).toBe(0);
    expect(await leftIn(cloud)).toEqual([cloud.instances()[0]?.instanceId]);
  });

  it('include a stack of the same name, which the command refuses to touch', LIMIT, async () => {
    const cloud = await emulator({ machine: null });
    const client = new CloudFormationClient(clientConfig(cloud));
    const TemplateBody = JSON.stringify({ Resources: { Bucket: { Type: 'AWS::S3::Bucket' } } });
    await client.send(new CreateStackCommand({ StackName: 'synkti-verify-aws', TemplateBody }));
    client.destroy();
    for (const args of [['--yes'], ['--clean-up']]) {
      const { code, err } = await verify(cloud, args).ended;
      expect(err).toMatch(/^synkti: The stack synkti-verify-aws in us-east-1 was not created by this command\./);
      expect(code).toBe(2);
    }
    expect(await leftIn(cloud)).toEqual(['synkti-verify-aws']);
  });
});

it('shows cost and duration, and does nothing without consent', LIMIT, async () => {
  const cloud = await emulator({ machine: null });
  const { code, out, err } = await verify(cloud, []).ended;
  expect(out).toMatch(/^Cost: +about \$0\.\d\d .*\nDuration: about \d+ minutes$/m);
  expect(err).toMatch(/^synkti: .*--yes/);
  expect(code).toBe(2);
  expect(
    cloud
      .calls()
      .map(({ action }) => action)
      .filter((action) => !/^(Get|Describe)/.test(action)),
  ).toEqual([]);
});

describe('the printed permissions', () => {
  type Policy = { readonly Statement: readonly { readonly Action: readonly string[] }[] };

  /** Runs the command with the credentials of a role that has this policy. */
  async function runAs(cloud: AwsEmulator, policy: object): Promise<Run> {
    const { arn } = cloud.iam.createRole('operator');
    cloud.iam.putRolePolicy('operator', 'VerifyAws', policy);
    const sts = new STSClient(clientConfig(cloud));
    const { Credentials } = await sts.send(new AssumeRoleCommand({ RoleArn: arn, RoleSessionName: 'ada' }));
    sts.destroy();
    return verify(cloud, ['--yes', '--only', 'parameters,clock,tokens,volumes,lag'], {
      AWS_ACCESS_KEY_ID: Credentials?.AccessKeyId ?? '',
      AWS_SECRET_ACCESS_KEY: Credentials?.SecretAccessKey ?? '',
      AWS_SESSION_TOKEN: Credentials?.SessionToken ?? '',
    });
  }
  const policy = permissionsFor(['parameters', 'clock', 'tokens', 'volumes', 'lag']) as Policy;

  it('are enough for the calls of the command itself', LIMIT, async () => {
    const cloud = await emulator({ machine: null });
    const { code, out, err } = await (await runAs(cloud, policy)).ended;
    expect(code, out + err).toBe(0);
  });

  it('are named in one sentence when one is missing', LIMIT, async () => {
    const cloud = await emulator({ machine: null });
    const Statement = policy.Statement.map((one) => ({
      ...one,
      Action: one.Action.filter((action) => action !== 'cloudformation:CreateStack'),
    }));
    const { code, err } = await (await runAs(cloud, { ...policy, Statement })).ended;
    expect(err).toMatch(/^synkti: \S+operator\/ada may not call cloudformation:CreateStack on .*\n.*--permissions\n$/);
    expect(code).toBe(2);
  });
});
