/**
 * The decisions of `up`, `down`, and `init --from` in the emulator. A stub of the CDK deploys only the parts of the stack that
 * these commands read. test/integ/journeys/up.ts has the real one.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CreateStackCommand } from '@aws-sdk/client-cloudformation';
import { PutObjectCommand } from '@aws-sdk/client-s3';
import { appOfCluster, down, ownPackage, type UpFlags, up } from '@synkti/cli/test/internals';
import { openCluster, type Session } from '@synkti/client';
import { findStack, outputsOf } from '@synkti/client/stacks';
import { packagePath } from '@synkti/client/terminal';
import { namedSettings, planUp, readClusterOrigin } from '@synkti/client/up';
import { openKey } from '@synkti/core/tasks/queue/keys';
import { specOf as taskOf } from '@synkti/jobs/test/tasks/fake-queue';
import { App } from 'aws-cdk-lib';
import { beforeEach, expect, it } from 'vitest';
import {
  base,
  deploy,
  emulator,
  IMAGE,
  printed,
  root,
  SMALL,
  session,
  subnetId,
  useAccount,
  WITH_T4,
} from './up-account.ts';
import { stackOfUp } from './up-app.ts';

const release = (version = SMALL.release) => ({ ...ownPackage(), version });

let assembly: string | undefined;
let calls: string[];

useAccount();
beforeEach(() => {
  calls = [];
});

const runUp = (flags: UpFlags, { own = release(), meanwhile = async () => {}, failing = '' } = {}): Promise<number> =>
  up({ yes: true, ...flags }, own, async (cluster) => {
    assembly ??= App.of(stackOfUp(cluster, join(root, 'out')))?.synth().directory;
    await meanwhile();
    const cdk = async (_: Session, ...[command = '', target]: readonly string[]): Promise<boolean> => {
      calls.push(command === 'deploy' ? command : `${command} ${target}`);
      if (command === 'deploy') await deploy(cluster.record);
      return command !== failing;
    };
    return { directory: assembly ?? '', cdk, remove: () => {} };
  });

async function submit(data: string[] = []): Promise<void> {
  const task = taskOf('train', { cpus: 4, data });
  const object = { Bucket: base.bucket, Key: openKey(task), Body: JSON.stringify(task) };
  await (await session.client('s3')).send(new PutObjectCommand(object));
}

it('bootstraps and deploys only with consent, and stops at a step that fails', async () => {
  await expect(runUp({ yes: false, json: true })).rejects.toThrow(/Use --yes to continue\.$/);
  expect(calls).toEqual([]);
  await expect(runUp({ json: true }, { failing: 'bootstrap' })).rejects.toThrow('cdk bootstrap failed');
  expect(await runUp({ maxVcpus: '5', gpus: 'l4, T4', json: true })).toBe(0);
  expect(calls).toEqual([...Array(2).fill('bootstrap aws://123456789012/us-east-1'), 'deploy']);
  expect(JSON.parse(printed.stdout)).toMatchObject({ action: 'create', gpus: ['L4', 'T4'], maxVcpus: 5 });
});

it('stops for the Free plan before it creates a cluster, but not before an update', async () => {
  emulator.setLock({ kind: 'free-plan', isPerPool: true });
  await expect(runUp({ gpus: 'L4' })).rejects.toThrow('Nothing was deployed');
  expect([calls, /Free\splan.*Upgrade/s.test(printed.stderr)]).toEqual([[], true]);
  await deploy(SMALL);
  expect([await runUp({ maxVcpus: '8' }), calls.at(-1)]).toEqual([0, 'deploy']);
});

it.each([
  ['3.14', '3.14'],
  ['3.15', '3.14'],
  ['3.9', '3.12'],
  [null, '3.12'],
])('gives the user of Python %s a cluster with %s', async (ownPython, python) => {
  const { after } = await planUp(session, { cluster: 'default', named: {}, release: '0.10.0', ownPython });
  expect(after.python).toBe(python);
});

it.each<[UpFlags, string]>([
  [{ gpus: 'L4:1' }, 'You choose the number of GPUs'],
  [{ gpus: '' }, 'takes models'],
  [{ gpus: 'b200' }, 'B200 requires a CDK app'],
  [{ gpus: 'H200' }, 'us-east-1 has no instance type with the GPU model H200'],
  [{ gpus: 'A100', maxVcpus: '5' }, 'Use --max-vcpus 96'],
  [{ maxVcpus: '1' }, 'from 2 to'],
  [{ maxVcpus: '2.000' }, 'a whole number'],
  [{ python: '3.9' }, 'Use one of 3.11'],
  [{ writeBucket: 'absent' }, 'The bucket absent does not exist'],
  [{ policy: 'arn:aws:iam::aws:policy/Absent' }, 'Absent does not exist'],
  [{ subnets: 'subnet-0000000a' }, 'no subnet subnet-0000000a in us-east-1'],
  [{ permissionsBoundary: 'absent' }, 'policy/absent does not exist'],
  [{ volumeKey: 'alias/absent' }, 'alias/absent does not exist'],
  [{ volumeKey: 'arn:aws:kms:eu-west-1:123456789012:key/1' }, 'is in eu-west-1'],
  [{ secret: 'TOKEN' }, 'synkti secrets set TOKEN --cluster default'],
])('refuses %j', (flags, message) => expect(runUp(flags)).rejects.toThrow(message));

it('upgrades in a step of its own, and refuses a newer release', async () => {
  await deploy(SMALL);
  const own = release('0.11.0');
  await expect(runUp({ gpus: 'L4' }, { own })).rejects.toThrow(/Upgrade the cluster first.*default --yes$/s);
  await expect(appOfCluster('default', {}, own)).rejects.toThrow('Upgrade the cluster first');
  await expect(runUp({ yes: false, json: true }, { own })).rejects.toThrow('--yes');
  await runUp({ json: true, maxVcpus: '5', gpus: 'none' }, { own });
  expect(printed.stderr).toContain('Synkti   0.10.0 -> 0.11.0');
  expect(JSON.parse(printed.stdout)).toMatchObject({ ...SMALL, action: 'upgrade', release: '0.11.0' });
  for (const older of ['0.10.0', '0.11.0-rc.1']) {
    await expect(runUp({}, { own: release(older) })).rejects.toThrow('Install 0.11.0 or later');
  }
});

it('refuses to skip a release, and names the ones to go through', async () => {
  await deploy({ ...SMALL, release: '0.9.0' });
  await expect(runUp({}, { own: release('0.11.0') })).rejects.toThrow('with each: 0.10.0, 0.11.0.');
});

it('says what an idle timeout costs, and keeps it until the flag says default', async () => {
  await deploy(SMALL);
  await runUp({ idleTimeout: '30m' });
  expect(printed.stdout).toMatch(/Timeout {2}default -> 30m[\s\S]*keeps running for 30m[\s\S]*costs\s\$0\.\d\d/);
  const plan = (flags: UpFlags) =>
    planUp(session, { cluster: 'default', named: namedSettings(flags, 'default'), release: '0.10.0', ownPython: null });
  expect(await plan({})).toMatchObject({ action: 'none', after: { idleTimeoutSeconds: 1_800 } });
  expect(await plan({ idleTimeout: 'default' })).toMatchObject({
    action: 'change',
    after: { idleTimeoutSeconds: null },
  });
});

it('notices a task or a deployment that arrives while it prepares', async () => {
  await deploy(SMALL);
  await expect(runUp({ python: '3.14' }, { meanwhile: submit })).rejects.toThrow('while tasks are open: train');
  await expect(runUp({ maxVcpus: '8' }, { meanwhile: () => deploy(WITH_T4) })).rejects.toThrow('changed meanwhile');
  expect(calls).toEqual([]);
  await runUp({ gpus: 'none', maxVcpus: '2' });
  expect(printed.stdout).toMatch(/T4 -> none[\s\S]*no new node could run train/);
});

it('warns of a task that arrives while it prepares, if the change would strand it', async () => {
  await deploy({ ...SMALL, readBuckets: ['data'] });
  await runUp({ readBucket: 'none' }, { meanwhile: () => submit(['s3://data/a']) });
  expect(printed.stdout).toMatch(
    /data \(will be removed\)\nThis deletes the role[\s\S]*in the meantime[\s\S]*no new node could run train/,
  );
});

it("keeps a team's settings, and never moves a cluster", async () => {
  emulator.s3.createBucket('data');
  await runUp({
    subnets: subnetId,
    gpus: 'L4',
    maxVcpus: '4',
    readBucket: 'data',
    tag: 'team=ml',
    systemPackages: 'jq',
  });
  expect(printed.stdout).toMatch(/in us-east-1a, through igw-[\s\S]*can read .*\n {2}data\n[\s\S]*Everyone who/);
  await expect(runUp({ subnets: 'none' })).rejects.toThrow('applies only when a cluster is created');
  await expect(runUp({ readBucket: base.bucket })).rejects.toThrow("the cluster's own bucket");
  printed.stdout = '';
  await runUp({ subnets: subnetId, tag: 'none', json: true });
  const kept = { readBuckets: ['data'], systemPackages: ['jq'], network: { subnets: [{ subnetId }] } };
  expect(printed.stderr).not.toContain('deletes the role');
  expect(JSON.parse(printed.stdout)).toMatchObject({ ...kept, action: 'change', tags: [] });
});

/** @param versions the qualifier of each parameter of the stack. A repeated one makes its creation fail */
async function bootstrap(parameters: Record<string, string>, versions: string[], Value = '30'): Promise<void> {
  const TemplateBody = JSON.stringify({
    Parameters: Object.fromEntries(Object.keys(parameters).map((key) => [key, { Type: 'String' }])),
    Resources: Object.fromEntries(
      versions.map((qualifier, index) => [
        `Version${index}`,
        {
          Type: 'AWS::SSM::Parameter',
          Properties: { Name: `/cdk-bootstrap/${qualifier}/version`, Type: 'String', Value },
        },
      ]),
    ),
  });
  const Parameters = Object.entries(parameters).map(([ParameterKey, ParameterValue]) => ({
    ParameterKey,
    ParameterValue,
  }));
  const client = await session.client('cloudformation');
  await client.send(new CreateStackCommand({ StackName: 'CDKToolkit', TemplateBody, Parameters }));
  await expect.poll(async () => (await findStack(client, 'CDKToolkit'))?.StackStatus).toMatch(/_COMPLETE$/);
}

it("uses the qualifier of a company's bootstrap", async () => {
  await bootstrap({ Qualifier: 'company' }, ['company']);
  const plan = await planUp(session, { cluster: 'default', named: {}, release: '0.10.0', ownPython: null });
  expect(plan).toMatchObject({ bootstrap: 'ready', after: { qualifier: 'company' } });
});

it.each<[string, ...Parameters<typeof bootstrap>]>([
  ['has no qualifier', {}, ['other'], '30'],
  ['/cdk-bootstrap/company/version is missing', { Qualifier: 'company' }, ['other'], '30'],
  ['ROLLBACK_COMPLETE', { Qualifier: 'company' }, ['company', 'company'], '30'],
  ['has a custom name', { Qualifier: 'company', FileAssetsBucketName: 'ours' }, ['company'], '30'],
  ['has a custom name', { Qualifier: 'hnb659fds', FileAssetsBucketName: 'ours' }, ['hnb659fds'], '30'],
  ['Fix the problem above', { Qualifier: 'hnb659fds' }, ['hnb659fds'], '5'],
])('leaves an unusable bootstrap stack alone: %s', async (message, ...stack) => {
  await bootstrap(...stack);
  await expect(runUp({})).rejects.toThrow(message);
  expect(calls).toEqual([]);
});

it('leaves a bootstrap stack alone that appears while it prepares', async () => {
  const meanwhile = () => bootstrap({ Qualifier: 'company' }, ['company']);
  await expect(runUp({}, { meanwhile })).rejects.toThrow('changed meanwhile');
  expect(calls).toEqual([]);
});

it('repeats a bootstrap that has failed, and says so', async () => {
  await bootstrap({ Qualifier: 'hnb659fds' }, ['hnb659fds', 'hnb659fds']);
  await runUp({});
  expect([calls.length, printed.stdout]).toEqual([
    2,
    expect.stringContaining('replaces the existing stack CDKToolkit'),
  ]);
});

it("adapts a new cluster to a company's account, and stops at a key that nodes could not use", async () => {
  const client = await session.client('cloudformation');
  const TemplateBody = readFileSync(packagePath('examples/company-account.json'), 'utf8');
  await client.send(
    new CreateStackCommand({ StackName: 'CDKToolkit', TemplateBody, Capabilities: ['CAPABILITY_NAMED_IAM'] }),
  );
  await expect.poll(async () => (await findStack(client, 'CDKToolkit'))?.StackStatus).toBe('CREATE_COMPLETE');
  const { Subnets: subnets = '', Key = '' } = outputsOf(
    (await findStack(client, 'CDKToolkit')) ?? expect.unreachable(),
  );
  emulator.changeSettings({ defaultEbsKey: Key });
  await expect(runUp({ subnets })).rejects.toThrow(new RegExp(`--volume-key ${Key} --subnets \\S+ --yes$`));
  await runUp({ subnets, maxVcpus: '4', volumeKey: 'alias/company-volumes' });
  expect(printed.stdout).toMatch(/Boundary .*company-boundary\n.*key\/[\s\S]*through tgw-[\s\S]*of your CDK bootstrap/);
  await runUp({ volumeKey: Key, permissionsBoundary: 'company-boundary' });
  expect(calls).toEqual(['deploy']);
  // An existing cluster gets only advice, and no boundary that the user has not named.
  await runUp({ volumeKey: 'none', permissionsBoundary: 'none' });
  printed.stdout = '';
  await runUp({ maxVcpus: '2' });
  expect(printed.stdout).toMatch(/--permissions-boundary arn:[\s\S]*--volume-key arn:/);
});

it('reports a newer machine image, and deploys it only with the flag', async () => {
  await deploy(SMALL);
  await runUp({ updateImage: true });
  emulator.parameters.put({ Name: IMAGE, Type: 'String', Value: 'ami-00000002', Overwrite: true });
  expect([await runUp({ yes: false }), calls]).toEqual([0, []]);
  expect(printed.stdout).toMatch(/is the latest[\s\S]*newer .*ami-00000002[\s\S]*default --update-image\n/);
  for (const _ of [1, 2]) await runUp({ updateImage: true });
  expect(calls.filter((call) => call === 'deploy')).toHaveLength(1);
});

it("leads the next steps of the cluster's app to the same endpoint", async () => {
  await deploy(SMALL);
  const { endpoint } = emulator;
  expect(await appOfCluster('default', { endpoint }, release())).toMatchObject({
    variables: [`AWS_ENDPOINT_URL=${endpoint}`],
    firstUse: [expect.stringContaining(`--endpoint ${endpoint}`)],
  });
});

it('refuses a stack that an app has deployed last', async () => {
  const origin = async () =>
    readClusterOrigin(await openCluster({ cluster: 'default' }, session, { needsSize: false }));
  await deploy(SMALL);
  const { upCommand } = await origin();
  expect(['3.11', '3.9'].map((python) => upCommand({ python }))).toEqual([
    'synkti up --cluster default --python 3.11',
    null,
  ]);
  await deploy(SMALL, { isOfApp: true });
  expect(await origin()).toMatchObject({ python: '3.13', isFromUp: false });
  await expect(runUp({})).rejects.toThrow('is managed by a CDK app');
  await expect(down({ yes: true })).rejects.toThrow('is managed by a CDK app');
});

it('refuses a cluster of that name in another stack', async () => {
  emulator.parameters.put({ Name: '/synkti/default/spec', Type: 'String', Value: '{}', Overwrite: false });
  await expect(runUp({})).rejects.toThrow('The cluster "default" in us-east-1 is managed by a CDK app');
});

it('can repeat or delete a creation that failed, and names its bucket', async () => {
  await deploy(SMALL, { fails: true });
  const plan = await planUp(session, { cluster: 'default', named: {}, release: '0.10.0', ownPython: null });
  expect(plan).toMatchObject({ action: 'create', after: SMALL });
  expect(await down({ yes: true, json: true, endpoint: emulator.endpoint })).toBe(0);
  expect(printed.stderr.match(/^ {2}aws s3 .* --region us-east-1 --endpoint-url http\S+$/gm)).toHaveLength(1);
  expect(printed.stderr.match(/^ {2}synkti tasks .* --bucket .* --endpoint http\S+$/gm)).toHaveLength(4);
  expect(JSON.parse(printed.stdout)).toMatchObject({ deleted: true, bucket: base.bucket, openTasks: null });
});
