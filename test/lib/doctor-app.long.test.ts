/** Checks accounts of the emulator for synthesized apps, as `synkti doctor --app` does. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ListServiceQuotasCommand } from '@aws-sdk/client-service-quotas';
import { PutParameterCommand } from '@aws-sdk/client-ssm';
import { exitCodeOf, readStack } from '@synkti/cli/test/internals';
import { openSession } from '@synkti/client';
import { examineAccount, gatherAccount, type PlannedStack, readIdentity, readQuotas } from '@synkti/client/doctor';
import { startEmulator } from '@synkti/emulator';
import { aws_ec2 as ec2, aws_kms as kms, Size, Stack } from 'aws-cdk-lib';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Scaling, SynktiCluster, type SynktiClusterProps, Workload } from '../../lib/index.ts';
import { newApp, newStack, quickly, SUBNETS, WEB } from './synth.ts';

const DENIAL = 'User: me is not authorized to perform: ec2:Any with an explicit deny in a service control policy';
const KEY = 'arn:aws:kms:eu-west-1:123456789012:key/0ea3fef3-80a7-4778-9d8c-1c0c6e000000';
const region = 'eu-west-1';
const root = mkdtempSync(join(tmpdir(), 'synkti-doctor-'));
afterAll(() => rmSync(root, { recursive: true }));

function appWith(
  capacity: NonNullable<SynktiClusterProps['capacity']>,
  more: (stack: Stack) => Partial<SynktiClusterProps> = () => ({}),
): string {
  const app = newApp({ outdir: mkdtempSync(join(root, 'out-')) });
  const { stack, vpc } = newStack(app);
  const props = {
    vpc,
    capacity: { min: 0, max: 4, ...capacity },
    scaling: Scaling.queue(),
    workload: Workload.tasks(),
    ...more(stack),
  };
  quickly(() => new SynktiCluster(stack, 'Lab', props));
  return app.synth().directory;
}

let app: string;
let cpus: PlannedStack;
let gpus: PlannedStack;
let inPublic: PlannedStack;
let inPrivate: PlannedStack;
beforeAll(async () => {
  app = appWith({ instanceTypes: ['m5.large', 'm6i.large', 'm5.2xlarge'].map((name) => new ec2.InstanceType(name)) });
  cpus = await readStack({ app }, region);
  const requirements = { vCpuMin: 4, memoryMin: Size.gibibytes(16), acceleratorCountMin: 1 };
  gpus = await readStack({ app: appWith({ requirements }) }, region);
  const instanceTypes = [new ec2.InstanceType('m5.large')];
  const withKey = appWith({ instanceTypes }, (stack) => ({
    vpc: new ec2.Vpc(stack, 'Own'),
    subnets: { subnetType: ec2.SubnetType.PUBLIC },
    machine: { volumeKey: new kms.Key(stack, 'Key') },
  }));
  inPublic = await readStack({ app: withKey }, region);
  const withNat = appWith({ instanceTypes }, (stack) => ({ vpc: new ec2.Vpc(stack, 'Own') }));
  inPrivate = await readStack({ app: withNat }, region);
});

async function account({ isNewAccount = false, hidesPlan = false, bootstrap = '30' as string | null } = {}) {
  const zone = `${region}a`;
  const types = ['m5.large', 'm6i.large', 'm5.2xlarge', 'g5.xlarge'];
  const cloud = await startEmulator({
    seed: 1,
    region,
    zones: [{ name: zone, subnetId: 'subnet-a' }],
    pools: types.map((instanceType) => ({ instanceType, zone, spotPrice: 1, onDemandPrice: 2, capacity: null })),
    machine: null,
    faults: { isNewAccount, lostReplies: hidesPlan ? [{ service: 'freetier', rate: 1 }] : [] },
  });
  const session = await openSession({ endpoint: cloud.endpoint, region }, {});
  onTestFinished(async () => {
    session.close();
    await cloud.stop();
  });
  if (bootstrap !== null) {
    const parameter = { Name: '/cdk-bootstrap/hnb659fds/version', Type: 'String', Value: bootstrap } as const;
    await (await session.client('ssm')).send(new PutParameterCommand(parameter));
  }
  const examine = async (stack: PlannedStack) => {
    const findings = examineAccount(await gatherAccount(session, await readIdentity(session), stack));
    return { exitCode: exitCodeOf(findings), of: (name: string) => findings.filter(({ check }) => check === name) };
  };
  /** Denies the calls of EC2 whose name and input match. */
  const deny = async (calls: RegExp, message = DENIAL): Promise<void> =>
    (await session.client('ec2')).middlewareStack.add(
      (next, { commandName }) =>
        async (call) => {
          if (!calls.test(`${commandName} ${JSON.stringify(call.input)}`)) return next(call);
          throw Object.assign(new Error(message), {
            name: 'UnauthorizedOperation',
            $metadata: { httpStatusCode: 403 },
          });
        },
      { step: 'initialize', priority: 'low' },
    );
  return { cloud, session, examine, deny };
}

describe('doctor --app', () => {
  it('finds no problem in a prepared account, launches nothing, and says what it cannot see', async () => {
    const { cloud, examine } = await account();
    const { exitCode, of } = await examine(cpus);
    expect(exitCode).toBe(0);
    const checks = ['credentials', 'bootstrap', 'instance types', 'quotas', 'role for Spot', 'launch'];
    expect(checks.flatMap(of).map(({ level }) => level)).toEqual(Array(7).fill('fine'));
    expect(of('new account')).toMatchObject([{ level: 'unknown', text: expect.not.stringContaining('Free plan') }]);
    expect(of('plan')).toEqual([]);
    expect(of('new account')[0]?.fix).toContain('docs/troubleshooting.md#locks-of-new-accounts');
    expect(cloud.instances()).toEqual([]);
  });

  it.each([
    [[], "none of the cluster's instance types"],
    [['m7i-flex.large'], "only these of the cluster's instance types: m7i-flex.large"],
  ])('only warns about the Free plan, with the further types %j', async (types, text) => {
    const { cloud, examine } = await account();
    cloud.addPool({
      instanceType: 'm7i-flex.large',
      zone: `${region}a`,
      spotPrice: 1,
      onDemandPrice: 2,
      capacity: null,
    });
    cloud.setLock({ kind: 'free-plan', isPerPool: true });
    const clusters = cpus.clusters.map((one) => ({ ...one, types: ['m5.large', ...types] }));
    const { exitCode, of } = await examine({ ...cpus, clusters });
    expect(exitCode).toBe(0);
    expect(of('plan')).toMatchObject([{ level: 'warning', text: expect.stringContaining(text) }]);
  });

  it.each([null, '2'])('has its own exit code if only the bootstrap is %s', async (bootstrap) => {
    const { exitCode, of } = await (await account({ bootstrap })).examine(cpus);
    expect([exitCode, of('bootstrap')[0]?.fix]).toEqual([3, 'npx cdk bootstrap aws://123456789012/eu-west-1']);
  });

  it('says what the quota of a new account allows, and how to ask for more', async () => {
    const { exitCode, of } = await (await account({ isNewAccount: true })).examine(cpus);
    expect(exitCode).toBe(0);
    expect(of('quotas')[0]).toMatchObject({
      level: 'warning',
      text: expect.stringContaining('enough for 2 nodes with 2 vCPUs, and for no node with more than 5 vCPUs'),
      fix: expect.stringContaining('--quota-code L-34B43A08 --desired-value 16 --region eu-west-1'),
    });
    expect(of('role for Spot')).toMatchObject([{ level: 'fine', text: expect.stringContaining('not exist yet') }]);
  });

  it('finds the types of requirements, and a quota that allows none of them', async () => {
    const { exitCode, of } = await (await account({ isNewAccount: true, bootstrap: null })).examine(gpus);
    expect(exitCode).toBe(1);
    expect(of('quotas')).toMatchObject([
      { level: 'problem', fix: expect.stringContaining('L-3819A6DF --desired-value 8') },
      { level: 'problem', fix: expect.stringContaining('L-DB2E81BA --desired-value 8') },
    ]);
  });

  it('names the types that the Region lacks, which is a problem if none remains', async () => {
    const { cloud, examine } = await account();
    cloud.removeFamily('m6i');
    expect((await examine(cpus)).of('instance types')).toMatchObject([
      { level: 'warning', text: 'eu-west-1 lacks m6i.large. The cluster uses the other 2 instance types.' },
    ]);
    cloud.removeFamily('m5');
    const { exitCode, of } = await examine(cpus);
    expect([exitCode, of('quotas')]).toMatchObject([1, [{ level: 'unknown' }]]);
  });

  it.each([
    ['CreateFleet', false],
    ['RunInstances', true],
  ])('finds a policy that denies %s', async (action, isPerPool) => {
    const { cloud, examine } = await account();
    cloud.setLock({ kind: 'policy', isPerPool });
    const { exitCode, of } = await examine(cpus);
    expect(exitCode).toBe(1);
    expect(of('launch')[0]?.text).toMatch(new RegExp(`ec2:${action} .* service control policy"\\. .* new sign-up`));
    expect(of('Region')).toEqual([]);
  });

  it.each([
    [/t3\.micro/, 'fine'],
    [/^RunInstances.*"m5\./, 'warning'],
    [/^RunInstances.*"m\d/, 'problem'],
    [/^CreateFleet.*"m\d/, 'problem'],
    [/^RunInstances/, 'unknown'],
    [/^RunInstances(?!.*"HttpTokens":"required")/, 'fine'],
    [/^RunInstances(?!.*"Encrypted":true)/, 'fine'],
    [/^RunInstances(?!.*"SubnetId":"subnet-a")/, 'fine'],
    [/^RunInstances(?!.*"HttpTokens":"required")|^RunInstances.*"spot"/, 'problem'],
  ])("tries the app's own instance types against a policy that denies %s", async (calls, level) => {
    const { examine, deny } = await account();
    await deny(calls);
    expect((await examine(cpus)).of('launch')).toMatchObject([{ level, text: expect.stringMatching(/ m5\./) }]);
  });

  it.each([
    [/^RunInstances/, DENIAL],
    [/^RunInstances/, 'No default VPC for this user'],
    [/^RunInstances/, 'The specified instance type is not eligible for Free Tier'],
    [/^CreateFleet/, 'No identity-based policy allows the ec2:CreateFleet action'],
  ])('has not checked the launch if %s fails with: %s', async (calls, message) => {
    const { examine, deny } = await account();
    await deny(calls, `${message}. Encoded authorization failure message: g4oZ`);
    const { exitCode, of } = await examine(cpus);
    expect([exitCode, of('launch')]).toMatchObject([
      0,
      [{ level: 'unknown', text: expect.stringContaining(`"${message}".`) }],
    ]);
  });

  it('has a problem if a policy denies Spot, and the other dry runs fail for another reason', async () => {
    const { examine, deny } = await account();
    await deny(/^RunInstances.*"spot"/);
    await deny(/^RunInstances(?!.*"spot")/, 'No default VPC for this user');
    expect((await examine(cpus)).exitCode).toBe(1);
  });

  it('tries the launch in a subnet of the nodes, if it exists', async () => {
    const { cloud, examine, deny } = await account();
    await deny(/^RunInstances.*"subnet-a"/);
    for (const subnet of SUBNETS) cloud.addSubnet(subnet, `${region}a`);
    expect((await examine(cpus)).of('launch')).toMatchObject([{ level: 'fine' }]);
  });

  it('finds a ban on Spot behind an error about the subnet', async () => {
    const { examine, deny } = await account();
    await deny(/^RunInstances.*"SubnetId"/, 'You do not have access to a default security group in VPC vpc-1');
    await deny(/^RunInstances(?!.*"SubnetId").*"spot"/);
    expect((await examine(cpus)).of('launch')).toMatchObject([{ level: 'problem' }]);
  });

  it('tries a launch although it may not read the subnets and the settings', async () => {
    const { examine, deny } = await account();
    await deny(/^(DescribeSubnets|DescribeVpc|GetEbs)/);
    const { exitCode, of } = await examine(inPrivate);
    const levels = ['launch', 'VPCs', 'public access', 'volume key'].flatMap(of).map(({ level }) => level);
    expect([exitCode, levels]).toEqual([0, ['fine', 'unknown', 'unknown', 'unknown']]);
  });

  it("warns at the quota of VPCs, unless one of them is the stack's own", async () => {
    const { cloud, examine } = await account();
    const stackName = inPrivate.network.vpcs[0]?.stack ?? '';
    const addVpc = (vpcId: string, name: string) =>
      cloud.addSubnet(`subnet-${vpcId}`, `${region}a`, { vpcId, stackName: name });
    cloud.changeSettings({ vpcQuota: 2 });
    expect((await examine(inPrivate)).of('VPCs')).toMatchObject([{ level: 'fine' }]);
    addVpc('vpc-1', `${stackName}-2`);
    const { exitCode, of } = await examine(inPrivate);
    const fix = expect.stringContaining('--service-code vpc --quota-code L-F678F1CE --desired-value 3');
    expect([exitCode, of('VPCs')]).toMatchObject([0, [{ level: 'warning', fix }]]);
    expect((await examine(cpus)).of('VPCs')).toEqual([]);
    addVpc('vpc-2', stackName);
    expect((await examine(inPrivate)).of('VPCs')).toMatchObject([{ level: 'fine' }]);
  });

  it.each([
    ['off', ['fine', 'fine', 'fine']],
    ['block-ingress', ['fine', 'warning', 'warning']],
    ['block-bidirectional', ['warning', 'warning', 'warning']],
  ] as const)('judges private, public, and imported subnets by the mode %s', async (blockPublicAccess, levels) => {
    const { cloud, examine } = await account();
    cloud.changeSettings({ blockPublicAccess });
    const results = await Promise.all([inPrivate, inPublic, cpus].map(examine));
    expect(results.map(({ of }) => of('public access')[0]?.level)).toEqual(levels);
    expect(results.map(({ exitCode }) => exitCode)).toEqual([0, 0, 0]);
  });

  it.each([
    [SUBNETS, ['fine', 'fine']],
    [['vpc-other'], ['warning', 'fine']],
    [null, ['warning', 'warning']],
  ])('knows the exclusions %j of the account, and those of the app', async (exclusions, levels) => {
    const { cloud, examine } = await account();
    for (const subnet of SUBNETS) cloud.addSubnet(subnet, `${region}a`);
    cloud.changeSettings({ blockPublicAccess: 'block-bidirectional', exclusions });
    const excluding = { ...inPublic, network: { ...inPublic.network, hasExclusion: true } };
    const results = await Promise.all([cpus, excluding].map(examine));
    expect(results.map(({ of }) => of('public access')[0]?.level)).toEqual(levels);
  });

  it('warns of a default key of EBS, unless the cluster has its own', async () => {
    const { cloud, examine } = await account();
    expect((await examine(cpus)).of('volume key')).toMatchObject([{ level: 'fine' }]);
    cloud.changeSettings({ defaultEbsKey: KEY });
    const { exitCode, of } = await examine(cpus);
    expect([exitCode, of('volume key')]).toMatchObject([0, [{ level: 'warning', text: expect.stringContaining(KEY) }]]);
    expect((await examine(inPublic)).of('volume key')).toEqual([]);
  });

  it.each([
    ['m5.large', 'L-34B43A08'],
    ['inf2.xlarge', 'L-B5D1601B'],
  ])('finds the quota of %s after many empty pages', async (type, code) => {
    const { session } = await account();
    const client = await session.client('quotas');
    const send = async (command: ListServiceQuotasCommand) => {
      const page = Number(command.input.NextToken ?? 0);
      if (page < 150) return { Quotas: [], NextToken: String(page + 1) };
      return client.send(new ListServiceQuotasCommand({ ...command.input, NextToken: undefined }));
    };
    const slow = { client: async () => ({ send }) } as unknown as typeof session;
    expect(await readQuotas(slow, [type])).toContainEqual(expect.objectContaining({ code }));
  });

  it('suggests another Region if a policy denies every call', async () => {
    const { examine, deny } = await account();
    await deny(/./);
    expect((await examine(cpus)).of('Region')).toMatchObject([{ fix: expect.stringContaining('--region') }]);
  });

  it.each([
    ['This account is currently blocked and not recognized as a valid account.', 'blocked account'],
    ['The specified instance type is not eligible for Free Tier.', 'Free plan'],
  ])('has a problem, and no doubt about that lock, if a dry run says: %s', async (message, name) => {
    const { examine, deny } = await account({ hidesPlan: true });
    expect((await examine(cpus)).of('new account')[0]?.text).toContain(name);
    await deny(/^CreateFleet/, message);
    const { exitCode, of } = await examine(cpus);
    expect([exitCode, of('launch')[0]?.level]).toEqual([1, 'problem']);
    expect(of('new account')[0]?.text).not.toContain(name);
  });

  it('reports the progress of the synthesis', async () => {
    const lines: string[] = [];
    await readStack({ app }, region, (line) => lines.push(line));
    expect(lines[0]).toBe(`Synthesizing ${app}`);
  });

  it('warns if the stack is for another account', async () => {
    const { of } = await (await account()).examine({ ...cpus, account: '111122223333' });
    expect(of('credentials')).toMatchObject([{ level: 'warning', fix: expect.stringContaining('111122223333') }]);
  });

  it('gives an app the account of the credentials, and not that of an earlier deployment', async () => {
    const script = `cp -r ${app}/. $CDK_OUTDIR && sed "s/unknown-account/$CDK_DEFAULT_ACCOUNT/" ${app}/manifest.json > $CDK_OUTDIR/manifest.json`;
    const folder = mkdtempSync(join(root, 'project-'));
    writeFileSync(join(folder, 'cdk.context.json'), `{"availability-zones:account=111122223333:region=${region}":[]}`);
    const cwd = vi.spyOn(process, 'cwd').mockReturnValue(folder);
    onTestFinished(() => cwd.mockRestore());
    expect((await readStack({ app: script }, region, undefined, '444455556666')).account).toBe('444455556666');
  });

  it('rejects a stack for another Region', async () => {
    await expect(readStack({ app }, 'us-east-2')).rejects.toThrow('is for eu-west-1. Add --region eu-west-1.');
  });
});

it('names a zone in Tokyo that accepts no load balancer', async () => {
  const tokyo = 'ap-northeast-1';
  const names = [...'abc'].map((letter) => tokyo + letter);
  const zones = names.map((name, index) => ({ name, subnetId: `subnet-${index}` }));
  const cloud = await startEmulator({ seed: 1, region: tokyo, zones, pools: [], machine: null });
  const session = await openSession({ endpoint: cloud.endpoint, region: tokyo }, {});
  onTestFinished(async () => {
    session.close();
    await cloud.stop();
  });
  const examine = async (availabilityZones: string[]) => {
    const own = newApp({ outdir: mkdtempSync(join(root, 'out-')) });
    const stack = new Stack(own, 'Shop');
    const vpc = new ec2.Vpc(stack, 'Vpc', { availabilityZones });
    quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB }));
    const planned = await readStack({ app: own.synth().directory }, tokyo);
    const findings = examineAccount(await gatherAccount(session, await readIdentity(session), planned));
    return findings.filter(({ check }) => check === 'zones');
  };
  expect(await examine(names.slice(0, 2))).toMatchObject([{ level: 'fine' }]);
  expect(await examine(names)).toMatchObject([
    { level: 'warning', fix: expect.stringContaining(`zone !== '${tokyo}c'`) },
  ]);
});
