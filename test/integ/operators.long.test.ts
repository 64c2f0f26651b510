/** Runs the real commands with the permissions of each grant. The emulator evaluates the policies. */
import { join } from 'node:path';
import { DescribeInstancesCommand, EC2Client } from '@aws-sdk/client-ec2';
import { SendCommandCommand, SSMClient } from '@aws-sdk/client-ssm';
import { AssumeRoleCommand, STSClient } from '@aws-sdk/client-sts';
import { type Ended, Run } from '@synkti/cli/test/spawn';
import { afterAll, beforeAll, expect, it } from 'vitest';

type Role = 'reader' | 'operator' | 'keeper' | 'submitter';
const DENIED = /AccessDenied|not authorized|may not call/;

let rehearsal: Run;
const variable = (name: string): string => new RegExp(`export ${name}=(\\S+)`).exec(rehearsal.out)?.[1] ?? '';

beforeAll(async () => {
  const app = `node ${join(import.meta.dirname, '../lib/operators-app.ts')}`;
  const scenario = ['--interrupt', '1@1s', '--rate', '5', '--wait', '2m'];
  rehearsal = new Run(['rehearse', '--app', app, '--cluster', 'web', ...scenario, '--keep']);
  await rehearsal.shows('aws ssm get-parameter');
});

afterAll(async () => {
  rehearsal.child.kill('SIGINT');
  await rehearsal.ended;
  await rehearsal.cleanUp();
});

async function accessOf(role: Role) {
  const place = { region: 'us-east-1', endpoint: variable('AWS_ENDPOINT_URL') };
  const keys = { accessKeyId: variable('AWS_ACCESS_KEY_ID'), secretAccessKey: variable('AWS_SECRET_ACCESS_KEY') };
  const sts = new STSClient({ ...place, credentials: keys });
  const input = { RoleArn: `arn:aws:iam::123456789012:role/${role}`, RoleSessionName: 'test' };
  const {
    AccessKeyId = '',
    SecretAccessKey = '',
    SessionToken = '',
  } = (await sts.send(new AssumeRoleCommand(input))).Credentials ?? {};
  sts.destroy();
  return {
    ...place,
    credentials: { accessKeyId: AccessKeyId, secretAccessKey: SecretAccessKey, sessionToken: SessionToken },
  };
}

async function synkti(role: Role, command: string, cluster = 'web', input?: string): Promise<Ended> {
  const { region, endpoint, credentials } = await accessOf(role);
  const run = new Run(
    command.split(' '),
    {
      AWS_ENDPOINT_URL: endpoint,
      AWS_REGION: region,
      AWS_ACCESS_KEY_ID: credentials.accessKeyId,
      AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
      AWS_SESSION_TOKEN: credentials.sessionToken,
      SYNKTI_CLUSTER: cluster,
    },
    input,
  );
  const ended = await run.ended;
  await run.cleanUp();
  return ended;
}

/** Commands that read report missing permissions and continue, so the exit code alone shows too little. */
async function expectAllowed(role: Role, command: string, codes = [0]): Promise<string> {
  const { code, out, err } = await synkti(role, command);
  const text = `${out}${err}`.replace(/\s+/g, ' ');
  expect(text).not.toMatch(DENIED);
  expect(codes, text).toContain(code);
  return text;
}

async function expectDenied(role: Role, command: string, action: string, cluster = 'web'): Promise<void> {
  const { code, out, err } = await synkti(role, command, cluster);
  expect(`${out}${err}`.replace(/\s+/g, ' ')).toMatch(DENIED);
  expect([code === 0, `${out}${err}`]).toEqual([false, expect.stringContaining(action)]);
}

it.each(['status', 'doctor', 'savings', 'tasks', 'forecast --days 1 --runs 2'])(
  'the reader can run %s',
  async (command) => {
    // Exit code 1 reports an issue of the cluster.
    await expectAllowed('reader', command, command === 'status' || command === 'doctor' ? [0, 1] : [0]);
  },
);

it('the reader can read an incident, and the log of its node', async () => {
  const [node] = /i-[0-9a-f]{17}/.exec(await expectAllowed('reader', 'incidents --json')) ?? [];
  await expectAllowed('reader', `incident ${node}`);
  expect(await expectAllowed('reader', `logs ${node}`)).toContain('slot=1');
});

it.each([
  ['scale 3 --yes --no-wait', 'ssm:PutParameter'],
  ['exec 0 -- true', 'ssm:SendCommand'],
  ['update --again --yes --force --no-wait', 'ec2:CreateLaunchTemplateVersion'],
])('the reader cannot run %s', (command, action) => expectDenied('reader', command, action));

it('the operator reaches neither the spec nor the nodes of another cluster', async () => {
  await expectDenied('operator', 'status', 'ssm:GetParameter', 'other');
  const access = await accessOf('operator');
  const [ec2, ssm] = [new EC2Client(access), new SSMClient(access)];
  const Filters = [{ Name: 'tag:synkti:cluster', Values: ['other'] }];
  const { Reservations = [] } = await ec2.send(new DescribeInstancesCommand({ Filters }));
  const InstanceIds = Reservations.flatMap(({ Instances = [] }) =>
    Instances.flatMap(({ InstanceId }) => InstanceId ?? []),
  );
  expect(InstanceIds).toHaveLength(1);
  const command = { DocumentName: 'AWS-RunShellScript', InstanceIds, Parameters: { commands: ['true'] } };
  await expect(ssm.send(new SendCommandCommand(command))).rejects.toThrow(/not authorized to perform: ssm:SendCommand/);
  for (const client of [ec2, ssm]) client.destroy();
});

// This comes before the task with another cluster's secret, whose denial appears in the agent's log.
it('the operator can run logs 0', async () => {
  expect(await expectAllowed('operator', 'logs 0')).toContain('slot=0');
});

it('a task gets the secret that the keeper has set, also directly after a deletion', async () => {
  const print = 'submit --secret TOKEN --retries 0 --wait -- printenv TOKEN';
  expect((await synkti('submitter', print)).out).toContain('synkti secrets set TOKEN --cluster web');
  for (const value of ['first', 'second']) {
    expect((await synkti('keeper', 'secrets set TOKEN', 'web', value)).code).toBe(0);
    expect(await synkti('submitter', print)).toMatchObject({ code: 0, out: `${value}\n` });
    expect(await expectAllowed('keeper', 'secrets list')).toContain('TOKEN');
    await expectAllowed('keeper', 'secrets delete TOKEN');
  }
  await expectDenied('keeper', 'secrets delete TOKEN', 'secretsmanager:DescribeSecret', 'other');
  await expectDenied('operator', 'secrets list', 'secretsmanager:ListSecrets');
});

it("a task that names another cluster's secret fails with the grant that it would need", async () => {
  const arn = 'arn:aws:secretsmanager:us-east-1:123456789012:secret:synkti/other/tasks/TOKEN';
  const { code, out } = await synkti('submitter', `submit --secret TOKEN=${arn} --retries 0 --wait -- printenv TOKEN`);
  expect([code, out]).toEqual([1, expect.stringContaining(`'${arn}').grantRead(cluster);`)]);
});

it.each([
  ['exec 0 -- echo hello', 'hello'],
  ['pause --yes', 'pause'],
  ['resume --yes', 'Resume'],
  ['replace 0 --yes --force --no-wait', 'Launched i-'],
  ['drain 1 --yes --force --no-wait', 'SSM document'],
  ['scale 3 --yes --force --no-wait', '3'],
  ['update --again --yes --force --no-wait', 'Created version 2'],
])('the operator can run %s', async (command, text) => {
  expect(await expectAllowed('operator', command)).toContain(text);
});
