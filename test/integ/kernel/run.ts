/**
 * Boots the synthesized user data and the real agent on a kernel of their own: Debian's, with systemd and XFS. The nodes of
 * `rehearse --boot` share the kernel and the network of this computer, so they cannot show what the firewall, reflinks, and
 * a lack of memory do to a task.
 *
 * Run it as root after `npm run build`:
 *
 *     bash test/integ/kernel/image.sh IMAGE
 *     unshare --net node test/integ/kernel/run.ts IMAGE
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { POWER_OFF_EXIT_CODE } from '@synkti/core/node/port';
import { type AwsEmulator, deploy, startEmulator } from '@synkti/emulator';
import { placesOf } from '@synkti/rehearsal/app';
import { findBundles } from '@synkti/rehearsal/command';
import { App, Duration, aws_ec2 as ec2, aws_iam as iam, Size, Stack } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from '../../../lib/index.ts';
import { check, journey, ROOT, say, type User } from '../journeys/shell.ts';
import { layCable, MEMORY_MIB, planMachine } from './machine.ts';

const REGION = 'us-east-1';
const JOB = join(import.meta.dirname, 'job');
/** Software emulation is about twenty times slower than a node. */
const LONGEST_MS = 1_200_000;
const [image = ''] = process.argv.slice(2);

type Synkti = (args: string) => Promise<{ readonly code: number | null; readonly output: string }>;

await journey(async (user) => {
  layCable();
  const cloud = await deployCluster(user);
  // A synchronous command would stop the emulator, which runs in this process.
  const synkti: Synkti = (args) => user.start(`${process.execPath} ${ROOT}/dist/synkti.mjs ${args}`).ended;
  const late = setTimeout(
    () => void synkti('tasks cancel --ignore-unknown guards overwrite greedy modest'),
    LONGEST_MS,
  );
  try {
    await checkGuards(synkti);
    await checkReflinks(synkti, user);
    await checkMemory(synkti);
    const [node, ...others] = cloud.instances();
    const starts = consoleOf(cloud).match(/"agent-started"/g) ?? [];
    check(node?.state === 'running' && others.length === 0 && starts.length === 1, 'the same agent still runs');
  } catch (error) {
    say(consoleOf(cloud).slice(-12_000));
    throw error;
  } finally {
    clearTimeout(late);
    await cloud.stop();
  }
});

function synthesize(outdir: string): unknown {
  const app = new App({ outdir, context: { 'synkti:bundles': join(ROOT, 'dist') } });
  const stack = new Stack(app, 'Kernel', { env: { region: REGION } });
  const vpc = new ec2.Vpc(stack, 'Vpc', { availabilityZones: ['us-east-1a', 'us-east-1b'], natGateways: 1 });
  const role = new iam.Role(stack, 'Task', {
    roleName: 'task',
    assumedBy: new iam.ServicePrincipal('ecs-tasks.amazonaws.com'),
  });
  new SynktiCluster(stack, 'Cluster', {
    vpc,
    clusterName: 'kernel',
    capacity: { desired: 1 },
    failover: { bootTimeout: Duration.millis(LONGEST_MS) },
    workload: Workload.tasks({ containers: false, processes: true, memory: Size.mebibytes(512), role }),
  });
  return app.synth().getStackArtifact(stack.artifactId).template;
}

async function deployCluster(user: User): Promise<AwsEmulator> {
  const assetsDir = join(user.folder, 'cdk.out');
  const template = synthesize(assetsDir);
  const { zones, pools, subnets } = placesOf(template, { region: REGION });
  const cloud: AwsEmulator = await startEmulator({
    seed: 'kernel',
    region: REGION,
    zones: zones.map((name) => ({ name, subnetId: subnets.find(({ zone }) => zone === name)?.subnetId ?? name })),
    pools: pools.map((pool) => ({ ...pool, spotPrice: 0.03, onDemandPrice: 0.1, capacity: null })),
    launchDelayMs: 0,
    hasUsedSpot: true,
    runDir: user.folder,
    lambdaSdk: [findBundles().lambdaSdk],
    machine: {
      command: [],
      powerOffExitCodes: [POWER_OFF_EXIT_CODE],
      plan: (node) => planMachine(image, node, cloud.instances()[0]?.privateIp ?? ''),
    },
  });
  await deploy({ stackName: 'Kernel', template, assetsDir }, cloud);
  Object.assign(user.environment, cloud.environment);
  return cloud;
}

function consoleOf(cloud: AwsEmulator): string {
  return cloud
    .instances()
    .map(({ instanceId }) => readFileSync(join(cloud.runDir, instanceId, 'agent.log'), 'utf8'))
    .join('');
}

async function checkGuards(synkti: Synkti): Promise<void> {
  const { output } = await synkti(`submit --id guards --workdir ${JOB} --retries 0 --wait -- python3 guards.py`);
  const facts = JSON.parse(/FACTS (.*)/.exec(output)?.[1] ?? '{}');
  check(/^6\.12\..*cloud/.test(facts.kernel) && facts.fileSystem === 'xfs', "a task runs on Debian's kernel", output);
  check(facts.routes.join() === '10.0.2.0/24,169.254.0.0/16', 'the node has no default route', output);
  check(facts.user === 70_000 && facts.capabilities === 0, 'the task has its own user and no capabilities', output);
  // The agent has used the same address, or it would not run.
  check(facts.metadata === 'ECONNREFUSED', 'the firewall refuses the metadata service to the task', output);
  check(/:assumed-role\/task\/synkti-i-/.test(facts.role), "the AWS CLI gets the task's role", output);
}

/** At one moment, the pages of the file have the current turn up to some page, and the previous turn after it. */
async function checkReflinks(synkti: Synkti, user: User): Promise<void> {
  const flags = `--workdir ${JOB} --checkpoint ckpt --checkpoint-interval 20s --retries 0`;
  await synkti(`submit --id overwrite ${flags} -- python3 overwrite.py`);
  let log = '';
  while ((await synkti('tasks get overwrite saved --checkpoint')).code !== 0) {
    log = (await synkti('tasks show overwrite')).output;
    if (/missed|cannot|failed|canceled/i.test(log)) check(false, 'no save is missed', log);
    await new Promise((resolve) => setTimeout(resolve, 10_000));
  }
  await synkti('tasks cancel overwrite');
  const state = readFileSync(join(user.folder, 'saved/state'));
  const turns = Array.from({ length: state.length / 4 }, (_, i) => state.readUInt32LE(4 * i));
  const runs = turns.filter((turn, i) => turn !== turns[i - 1]);
  const isOneMoment = runs.length === 1 || (runs.length === 2 && runs[0] === (runs[1] ?? 0) + 1);
  check(state.length === 32 * 2 ** 20 && isOneMoment, `a file that never rests is saved at one moment (${runs})`, log);
}

/** The modest task is the larger process at first, and ends only after the other has gone. */
async function checkMemory(synkti: Synkti): Promise<void> {
  const flags = `--workdir ${JOB} --retries 0 --wait`;
  const [modest, greedy] = await Promise.all([
    synkti(`submit --id modest --memory 448MiB ${flags} -- python3 memory.py modest 400`),
    synkti(`submit --id greedy --memory 64MiB ${flags} -- python3 memory.py greedy ${MEMORY_MIB}`),
  ]);
  const isExplained = ['has failed (out of memory)', 'Raise it with --memory'].every((text) =>
    greedy.output.includes(text),
  );
  check(greedy.code !== 0 && isExplained, 'the kernel ends the task that exceeds its memory', greedy.output);
  check(modest.code === 0, 'the larger task beside it, which keeps to its memory, succeeds', modest.output);
}
