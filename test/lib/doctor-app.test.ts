/** Checks accounts of the emulator for synthesized apps, as `synkti doctor --app` does. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { PutParameterCommand } from '@aws-sdk/client-ssm';
import { aws_ec2 as ec2, Size } from 'aws-cdk-lib';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { Scaling, SynktiCluster, type SynktiClusterProps, Workload } from '../../lib/index.js';
import { exitCodeOf, readStack } from '../../tools/cli/doctor/app.js';
import { examineAccount } from '../../tools/client/doctor/account-checks.js';
import { readIdentity } from '../../tools/client/doctor/gather.js';
import { gatherAccount, type PlannedStack } from '../../tools/client/doctor/gather-account.js';
import { openSession } from '../../tools/client/session.js';
import { startEmulator } from '../../tools/emulator/emulator.js';
import { newApp, newStack, quickly } from './synth.js';

const DENIAL = 'User: me is not authorized to perform: ec2:Any with an explicit deny in a service control policy';
const region = 'eu-west-1';
const root = mkdtempSync(join(tmpdir(), 'synkti-doctor-'));
afterAll(() => rmSync(root, { recursive: true }));

function appWith(capacity: NonNullable<SynktiClusterProps['capacity']>): string {
  const app = newApp({ outdir: mkdtempSync(join(root, 'out-')) });
  const { stack, vpc } = newStack(app);
  const props = {
    vpc,
    capacity: { min: 0, max: 4, ...capacity },
    scaling: Scaling.queue(),
    workload: Workload.tasks(),
  };
  quickly(() => new SynktiCluster(stack, 'Lab', props));
  return app.synth().directory;
}

let app: string;
let cpus: PlannedStack;
let gpus: PlannedStack;
beforeAll(async () => {
  app = appWith({ instanceTypes: ['m5.large', 'm6i.large', 'm5.2xlarge'].map((name) => new ec2.InstanceType(name)) });
  cpus = await readStack({ app }, region);
  const requirements = { vCpuMin: 4, memoryMin: Size.gibibytes(16), acceleratorCountMin: 1 };
  gpus = await readStack({ app: appWith({ requirements }) }, region);
});

async function account({ isNewAccount = false, bootstrap = '30' as string | null } = {}) {
  const zone = `${region}a`;
  const types = ['m5.large', 'm6i.large', 'm5.2xlarge', 'g5.xlarge'];
  const cloud = await startEmulator({
    seed: 1,
    region,
    zones: [{ name: zone, subnetId: 'subnet-a' }],
    pools: types.map((instanceType) => ({ instanceType, zone, spotPrice: 1, onDemandPrice: 2, capacity: null })),
    machine: null,
    faults: { isNewAccount },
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
  return { cloud, examine, deny };
}

describe('doctor --app', () => {
  it('finds no problem in a prepared account, launches nothing, and says what it cannot see', async () => {
    const { cloud, examine } = await account();
    const { exitCode, of } = await examine(cpus);
    expect(exitCode).toBe(0);
    const checks = ['credentials', 'bootstrap', 'instance types', 'quotas', 'role for Spot', 'launch'];
    expect(checks.flatMap(of).map(({ level }) => level)).toEqual(Array(7).fill('fine'));
    expect(of('new account')).toMatchObject([{ level: 'unknown', text: expect.stringContaining('the Free plan') }]);
    expect(of('new account')[0]?.fix).toContain(' node_modules/synkti/docs/troubleshooting.md');
    expect(cloud.instances()).toEqual([]);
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
      { level: 'problem', fix: expect.stringContaining('L-3819A6DF --desired-value 20') },
      { level: 'problem', fix: expect.stringContaining('L-DB2E81BA --desired-value 20') },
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
    [/^RunInstances/, 'fine'],
  ])("tries the app's own instance types against a policy that denies %s", async (calls, level) => {
    const { examine, deny } = await account();
    await deny(calls);
    expect((await examine(cpus)).of('launch')).toMatchObject([{ level, text: expect.stringMatching(/ m5\./) }]);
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
    const { examine, deny } = await account();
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

  it('rejects a stack for another Region', async () => {
    await expect(readStack({ app }, 'us-east-2')).rejects.toThrow('is for eu-west-1. Add --region eu-west-1.');
  });
});
