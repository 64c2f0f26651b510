/**
 * One cluster runs a task without GPUs, two with different GPU models, and one with a large disk, through an interruption
 * and a shortage of one model. Each task writes down the instance that it runs on, and the emulator says what that is.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { DescribeInstancesCommand, DescribeVolumesCommand, EC2Client } from '@aws-sdk/client-ec2';
import { check, journey, REHEARSED, type User } from './shell.ts';

const APP = `const { App, aws_ec2: ec2, Size, Stack } = require('aws-cdk-lib');
const { Scaling, SynktiCluster, Workload } = require('synkti');

const stack = new Stack(new App(), 'Lab');
new SynktiCluster(stack, 'Tasks', {
  clusterName: 'lab',
  vpc: new ec2.Vpc(stack, 'Vpc', { maxAzs: 2 }),
  capacity: {
    min: 0,
    max: 8,
    // The rehearsal's shortage concerns only Spot capacity.
    onDemandFallback: false,
    instanceTypes: ['m7i.large', 'g4dn.xlarge', 'g5.xlarge', 'g6.xlarge'].map((type) => new ec2.InstanceType(type)),
    maxTaskDisk: Size.gibibytes(1000),
  },
  scaling: Scaling.queue(),
  workload: Workload.tasks({ gpuMemory: Size.gibibytes(15) }),
});
`;

/** It runs until the journey lets it end, so no step depends on the speed of the machine. */
const JOB = `echo "$SYNKTI_INSTANCE_ID" >> "$1.nodes"
until [ -e "$(dirname "$1")/end" ]; do sleep 0.5; done
`;

/** Each task takes all vCPUs of its type, so it has a node to itself. */
const TASKS = {
  plain: '--cpus 2',
  t4: '--cpus 4 --gpus t4:1',
  either: '--cpus 4 --gpus A10G,L4,L40S:1',
  large: '--cpus 2 --disk 500GiB',
};

interface Machine {
  readonly id: string;
  readonly type: string;
  readonly rootGiB: number;
  readonly isEncrypted: boolean;
}

async function readMachines({ environment }: User): Promise<Machine[]> {
  const { AWS_REGION = '', AWS_ENDPOINT_URL, AWS_ACCESS_KEY_ID = '', AWS_SECRET_ACCESS_KEY = '' } = environment;
  if (AWS_ENDPOINT_URL === undefined) throw new Error('The rehearsal has not printed the address of its emulator.');
  const credentials = { accessKeyId: AWS_ACCESS_KEY_ID, secretAccessKey: AWS_SECRET_ACCESS_KEY };
  const ec2 = new EC2Client({ region: AWS_REGION, endpoint: AWS_ENDPOINT_URL, credentials });
  const { Reservations = [] } = await ec2.send(new DescribeInstancesCommand({}));
  // A drill refuses a node that EC2 still lists as pending.
  const instances = Reservations.flatMap(({ Instances = [] }) => Instances).filter(
    ({ State }) => State?.Name !== 'pending',
  );
  const Filters = [{ Name: 'attachment.instance-id', Values: instances.map(({ InstanceId = '' }) => InstanceId) }];
  const { Volumes = [] } = await ec2.send(new DescribeVolumesCommand({ Filters }));
  ec2.destroy();
  return instances.map(({ InstanceId: id = '', InstanceType = '' }) => {
    const root = Volumes.find(({ Attachments = [] }) =>
      Attachments.some(({ InstanceId, Device }) => InstanceId === id && Device === '/dev/xvda'),
    );
    return { id, type: InstanceType, rootGiB: root?.Size ?? 0, isEncrypted: root?.Encrypted === true };
  });
}

/** Waits for this start of a task, and returns its machine. EC2 lists a new one some seconds late. */
async function machineOf(user: User, task: string, start: number): Promise<Machine> {
  const path = join(user.folder, `${task}.nodes`);
  for (const endMs = performance.now() + 600_000; performance.now() < endMs; await sleep(1_000)) {
    const id = existsSync(path) ? readFileSync(path, 'utf8').split('\n')[start - 1] : undefined;
    const machine = id ? (await readMachines(user)).find((one) => one.id === id) : undefined;
    if (machine !== undefined) return machine;
  }
  throw new Error(`The task ${task} has not had its start ${start}:\n${user.shell(`synkti tasks show ${task}`)}`);
}

await journey(async (user) => {
  user.installWithCdk();
  user.write('app.cjs', APP);
  user.write('job.sh', JOB);
  const rehearse = 'synkti rehearse --app "node app.cjs" --tasks 1 --task-length 1s --no-capacity g6.xlarge';
  await user.during(rehearse, () => work(user));
});

async function work(user: User): Promise<void> {
  const submit = (id: string, flags: string, code = 0): string =>
    user.shell(`synkti submit --id ${id} ${flags} -- sh ${user.folder}/job.sh ${user.folder}/${id}`, { codes: [code] });
  const lacking = submit('h100', '--gpus H100:1', 2);
  check(lacking.includes('has only A10G, L4, T4'), 'submit refuses a model that the cluster lacks', lacking);
  const huge = submit('huge', '--disk 2TiB', 2);
  check(huge.includes('capacity.maxTaskDisk'), 'submit refuses a disk beyond the limit', huge);

  for (const [id, flags] of Object.entries(TASKS)) submit(id, flags);
  submit('l4', '--cpus 4 --gpus L4:1');
  const expectOn = async (task: string, start: number, type: string, rootGiB: number): Promise<Machine> => {
    const machine = await machineOf(user, task, start);
    const fits = machine.type === type && machine.rootGiB === rootGiB && machine.isEncrypted;
    check(fits, `start ${start} of ${task} is on a ${type} with ${rootGiB} encrypted GiB`, JSON.stringify(machine));
    return machine;
  };
  await expectOn('plain', 1, 'm7i.large', 150);
  await expectOn('either', 1, 'g5.xlarge', 150);
  const lost = [await expectOn('t4', 1, 'g4dn.xlarge', 150), await expectOn('large', 1, 'm7i.large', 660)];

  // The slot for the L4 is empty, for which a drill refuses to start without --force, and fails at its end.
  const drill = user.shell(`synkti drill ${lost.map(({ id }) => `--node ${id}`).join(' ')} --yes --force`, REHEARSED);
  check(/Experiment \S+ started/.test(drill), 'two nodes get an interruption notice', drill);
  const next = [await expectOn('t4', 2, 'g4dn.xlarge', 150), await expectOn('large', 2, 'm7i.large', 660)];
  check(
    next.every(({ id }) => !lost.some((one) => one.id === id)),
    'the interrupted tasks run on new nodes',
  );

  const waiting = await user.repeat('synkti tasks show l4', /no capacity/);
  check(waiting.includes('GPU model L4'), 'tasks show names the model that EC2 lacks', waiting);
  user.write('end', '');
  for (const id of Object.keys(TASKS)) user.shell(`synkti tasks logs -f ${id}`);
  check(!existsSync(join(user.folder, 'l4.nodes')), 'the task for an L4 has taken no other GPU');
  const types = (await readMachines(user)).map(({ type }) => type).filter((type) => type.startsWith('g'));
  check(
    types.sort().join() === 'g4dn.xlarge,g4dn.xlarge,g5.xlarge',
    'only the tasks with GPUs had GPU nodes',
    types.join(),
  );
}
