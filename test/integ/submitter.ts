/**
 * A role with only `grantSubmit` follows the log of a running task, and finds tasks in the index that the reconciler
 * writes. The emulator enforces the policies of both. Run it with
 * `node test/integ/submitter.ts` after `npm run build`.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { S3Client } from '@aws-sdk/client-s3';
import { AssumeRoleCommand, STSClient } from '@aws-sdk/client-sts';
import { queueStore } from '@synkti/aws/tasks/store';
import { HEAD_KEY } from '@synkti/core/tasks/queue/store/journal-index';
import { App, aws_ec2 as ec2, aws_iam as iam, Stack } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from '../../lib/index.ts';
import { check, journey, ROOT, type User } from './journeys/shell.ts';

const CLI = `${process.execPath} ${join(ROOT, 'dist/synkti.mjs')}`;
const [ACCOUNT, REGION] = ['123456789012', 'us-east-1'];
const MAX_LOOKS = 600;

/** Gives the user's commands the credentials of the role, and returns the options of a client with them. */
async function becomeSubmitter({ environment }: User) {
  const { AWS_ENDPOINT_URL: endpoint = '', AWS_ACCESS_KEY_ID = '', AWS_SECRET_ACCESS_KEY = '' } = environment;
  const credentials = { accessKeyId: AWS_ACCESS_KEY_ID, secretAccessKey: AWS_SECRET_ACCESS_KEY };
  const options = { endpoint, region: REGION, credentials };
  const role = { RoleArn: `arn:aws:iam::${ACCOUNT}:role/submitter`, RoleSessionName: 'test' };
  const { Credentials } = await new STSClient(options).send(new AssumeRoleCommand(role));
  environment.AWS_ACCESS_KEY_ID = Credentials?.AccessKeyId;
  environment.AWS_SECRET_ACCESS_KEY = Credentials?.SecretAccessKey;
  environment.AWS_SESSION_TOKEN = Credentials?.SessionToken;
  environment.SYNKTI_CLUSTER = 'lab';
  return options;
}

async function run(user: User, shown: string): Promise<void> {
  const client = new S3Client({ ...(await becomeSubmitter(user)), forcePathStyle: true });
  const store = queueStore(client, /aws s3 ls.*s3:\/\/([^/]+)\//.exec(shown)?.[1] ?? '');
  // The task cannot end before the test has seen its output. Its lines are equal, so that a repeated one would show.
  const gate = join(user.folder, 'go');
  const script = `yes tick | head -200; until [ -e ${gate} ]; do sleep 1; done; yes tick | head -200`;
  const waiting = user.start(`${CLI} submit --id ticks --wait -- sh -c '${script}'`);
  try {
    check(
      /Without the permission ssm:/.test(await waiting.shows(/^tick$/m)),
      'the log arrives without access to nodes',
    );
    const early = user.shell(`${CLI} tasks logs ticks`);
    check(early === 'tick\n'.repeat(200), 'tasks logs shows the output of a running task', early);
    user.write('go', '');
    const { code, output } = await waiting.ended;
    check(code === 0 && output.match(/^tick$/gm)?.length === 400, 'submit --wait prints each line once', output);
  } finally {
    waiting.child.kill();
  }

  const isIndexed = async (): Promise<boolean> => (await store.get(HEAD_KEY))?.body.includes('"ticks"') === true;
  for (let n = 0; n < MAX_LOOKS && !(await isIndexed()); n++) await sleep(1_000);
  check(await isIndexed(), 'the reconciler adds the task to the index');
  user.shell(`${CLI} submit --id naps --array 0-1 -- sleep 3600`);
  user.shell(`${CLI} tasks cancel naps`);
  const { tasks } = JSON.parse(user.shell(`${CLI} tasks list ticks naps --json`));
  const states = tasks.map(({ state }: { state: string }) => state).join();
  check(states === 'done,canceled,canceled', 'tasks are found with the index and after it', states);
  user.write('data/a.txt', 'from my machine');
  const read = user.shell(`${CLI} submit --id reads --data data --wait -- sh -c 'cat $SYNKTI_DATA_DIR/0/a.txt'`);
  check(read.includes('from my machine'), 'the role may upload local data, and nodes may read it', read);
  user.shell(`${CLI} tasks retry reads --from-start`);
  client.destroy();
}

await journey(async (user) => {
  const outdir = join(user.folder, 'cdk.out');
  const app = new App({ outdir });
  const stack = new Stack(app, 'Lab', { env: { region: REGION, account: ACCOUNT } });
  const vpc = new ec2.Vpc(stack, 'Vpc', { availabilityZones: [`${REGION}a`, `${REGION}b`] });
  const props = { vpc, clusterName: 'lab', capacity: { desired: 2 }, workload: Workload.tasks() };
  const role = new iam.Role(stack, 'Submitter', { roleName: 'submitter', assumedBy: new iam.AccountRootPrincipal() });
  new SynktiCluster(stack, 'Cluster', props).grantSubmit(role);
  app.synth();
  await user.during(`${CLI} rehearse --tasks 2 --task-length 1s --app ${outdir}`, (shown) => run(user, shown));
});
