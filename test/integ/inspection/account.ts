/** An emulated account with one cluster, whose users have only the rights that its app grants. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { AssumeRoleCommand, STSClient } from '@aws-sdk/client-sts';
import { deploy, startEmulator } from '@synkti/emulator';
import { subnetOf } from '@synkti/rehearsal/app';
import { NODE_MACHINE, planFromUserData, templateHooks, withoutWait } from '@synkti/rehearsal/test/internals';
import { leaveRealAccount } from '../journeys/account.ts';
import { check, ROOT, type User } from '../journeys/shell.ts';

const ZONES = ['us-east-1a', 'us-east-1b'];
const NETWORK = { vpcId: 'vpc-00000000000000001', availabilityZones: ZONES, privateSubnetIds: ZONES.map(subnetOf) };
const HANG_MS = 600_000;

export function synthesize(user: User, name: string) {
  const assetsDir = join(user.folder, name, 'cdk.out');
  user.write(
    `${name}/app.mts`,
    `import { App, Stack, aws_ec2 as ec2, aws_iam as iam } from 'aws-cdk-lib';
    import { SynktiCluster, Workload } from '${ROOT}/lib/index.ts';
    const stack = new Stack(new App(), 'Lab', { env: { account: '123456789012', region: 'us-east-1' } });
    const cluster = new SynktiCluster(stack, 'Cluster', {
      vpc: ec2.Vpc.fromVpcAttributes(stack, 'Vpc', ${JSON.stringify(NETWORK)}),
      clusterName: 'lab',
      capacity: { desired: 1, instanceTypes: [new ec2.InstanceType('m7g.large')] },
      workload: Workload.tasks({ inspection: true }),
    });
    const [submitter, researcher] = ['submitter', 'researcher'].map(
      (roleName) => new iam.Role(stack, roleName, { roleName, assumedBy: new iam.AccountRootPrincipal() }),
    );
    for (const role of [submitter, researcher]) cluster.grantSubmit(role);
    cluster.grantInspectTasks(researcher);`,
  );
  user.shell(`cd ${name} && ln -s ${ROOT}/node_modules . && CDK_OUTDIR=${assetsDir} npx tsx app.mts`);
  const template: unknown = JSON.parse(readFileSync(join(assetsDir, 'Lab.template.json'), 'utf8'));
  return { stackName: 'Lab', template, assetsDir };
}

export type Account = Awaited<ReturnType<typeof openAccount>>;

/** The emulator runs in this process, so `user.shell` would block it. @param pace 1 for the times of AWS */
export async function openAccount(user: User, app: ReturnType<typeof synthesize>, pace: number) {
  leaveRealAccount(user);
  const cloud = await startEmulator({
    seed: 1,
    zones: ZONES.map((name) => ({ name, subnetId: subnetOf(name) })),
    pools: ZONES.map((zone) => ({
      zone,
      instanceType: 'm7g.large',
      spotPrice: 0.1,
      onDemandPrice: 0.3,
      capacity: null,
    })),
    launchDelayMs: 0,
    noticeMs: 120_000 * pace,
    timeScale: pace,
    faults: { describeLagMs: 0 },
    machine: { ...NODE_MACHINE, command: [], plan: planFromUserData() },
  });
  const hooks = templateHooks({ hidesPackages: true, timeScale: pace, gossip: pace < 1 ? 'local' : 'lan' });
  const stack = await deploy({ ...app, template: withoutWait(app.template), hooks }, cloud);
  const sts = new STSClient({ endpoint: cloud.endpoint, region: cloud.region, credentials: cloud.userKeys });
  const started: ReturnType<User['start']>[] = [];
  function start(command: string) {
    const one = user.start(command);
    started.push(one);
    return one;
  }
  async function run(command: string, expected = 0): Promise<string> {
    const { code, output } = await start(command).ended;
    if (code !== expected) check(false, `exit code ${expected}, and not ${code}`, output);
    return output;
  }
  return {
    cloud,
    start,
    run,
    async repeat(command: string, text: RegExp): Promise<void> {
      let output = '';
      const prints = async (): Promise<boolean> => {
        output = (await start(command).ended).output;
        return text.test(output);
      };
      await until(prints, 3_000).catch(() => check(false, `${command} prints ${text}`, output));
    },
    async interrupt(id: string): Promise<void> {
      cloud.interrupt((await run(`synkti tasks show ${id} --json`)).match(/i-[0-9a-f]{17}/g)?.at(-1) ?? '');
    },
    async become(role: 'submitter' | 'researcher'): Promise<void> {
      const input = { RoleArn: `arn:aws:iam::123456789012:role/${role}`, RoleSessionName: 'test' };
      const { Credentials } = await sts.send(new AssumeRoleCommand(input));
      Object.assign(user.environment, cloud.environment, {
        AWS_ACCESS_KEY_ID: Credentials?.AccessKeyId,
        AWS_SECRET_ACCESS_KEY: Credentials?.SecretAccessKey,
        AWS_SESSION_TOKEN: Credentials?.SessionToken,
        SYNKTI_CLUSTER: 'lab',
      });
    },
    async close(): Promise<void> {
      for (const { child } of started) child.kill('SIGKILL');
      stack.close();
      await cloud.stop();
    },
  };
}

export async function until(holds: () => Promise<boolean> | boolean, pauseMs = 500): Promise<void> {
  for (const endMs = performance.now() + HANG_MS; !(await holds()); await sleep(pauseMs)) {
    if (performance.now() > endMs) throw new Error(`This never held: ${holds}`);
  }
}
