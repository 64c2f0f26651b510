/** An emulated cluster with one node, which programs use with only the rights of `grantSubmit`. It has the manual's buckets. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { AssumeRoleCommand, STSClient } from '@aws-sdk/client-sts';
import { deploy, type EmulatorEvent, startEmulator } from '@synkti/emulator';
import { subnetOf } from '@synkti/rehearsal/app';
import { NODE_MACHINE, planFromUserData, templateHooks, withoutWait } from '@synkti/rehearsal/test/internals';
import { App, aws_ec2 as ec2, aws_iam as iam, Stack, aws_s3 as s3 } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from '../../../lib/index.ts';

const [account, region] = ['123456789012', 'us-east-1'];
const ZONES = ['us-east-1a', 'us-east-1b'];

/** @param pace 1 for the times of AWS */
export async function startLab(folder: string, instanceType: string, pace: number, onEvent = (_: EmulatorEvent) => {}) {
  const assetsDir = join(folder, 'cdk.out');
  const app = new App({ outdir: assetsDir });
  const stack = new Stack(app, 'Lab', { env: { account, region } });
  const network = { vpcId: 'vpc-00000000000000001', availabilityZones: ZONES, privateSubnetIds: ZONES.map(subnetOf) };
  const python = /3\.\d+/.exec(String(execFileSync('python3', ['--version'])))?.[0] ?? '';
  const taskRole = new iam.Role(stack, 'Tasks', { assumedBy: new iam.ServicePrincipal('ec2.amazonaws.com') });
  new s3.Bucket(stack, 'Data', { bucketName: 'my-data' }).grantRead(taskRole);
  new s3.Bucket(stack, 'Results', { bucketName: 'my-results' }).grantReadWrite(taskRole);
  new SynktiCluster(stack, 'Cluster', {
    vpc: ec2.Vpc.fromVpcAttributes(stack, 'Vpc', network),
    clusterName: 'lab',
    capacity: { desired: 1, instanceTypes: [new ec2.InstanceType(instanceType)] },
    workload: Workload.tasks({ python, role: taskRole, maxTasksPerNode: 8 }),
  }).grantSubmit(
    new iam.Role(stack, 'Submitter', { roleName: 'submitter', assumedBy: new iam.AccountRootPrincipal() }),
  );
  const template = withoutWait(app.synth().stacks[0]?.template);
  const cloud = await startEmulator({
    seed: 1,
    zones: ZONES.map((name) => ({ name, subnetId: subnetOf(name) })),
    pools: ZONES.map((zone) => ({ zone, instanceType, spotPrice: 0.1, onDemandPrice: 0.3, capacity: null })),
    launchDelayMs: 0,
    noticeMs: 120_000 * pace,
    timeScale: pace,
    faults: { describeLagMs: 0 },
    machine: { ...NODE_MACHINE, command: [], plan: planFromUserData() },
    onEvent,
  });
  const hooks = templateHooks({ hidesPackages: true, timeScale: pace, gossip: pace < 1 ? 'local' : 'lan' });
  await deploy({ stackName: 'Lab', template, assetsDir, hooks }, cloud);
  const sts = new STSClient({ endpoint: cloud.endpoint, region, credentials: cloud.userKeys });
  const role = { RoleArn: `arn:aws:iam::${account}:role/submitter`, RoleSessionName: 'test' };
  const { Credentials } = await sts.send(new AssumeRoleCommand(role));
  const environment = {
    ...cloud.environment,
    AWS_ACCESS_KEY_ID: Credentials?.AccessKeyId,
    AWS_SECRET_ACCESS_KEY: Credentials?.SecretAccessKey,
    AWS_SESSION_TOKEN: Credentials?.SessionToken,
    SYNKTI_CLUSTER: 'lab',
  };
  return { cloud, environment };
}
