/**
 * A user with only a Python program creates a cluster with `synkti up`, and the real CDK deploys it to a rehearsal. The
 * argument `wheel` selects the main path: the user installs the wheel, tries a program with `--local`, runs one through an
 * interruption, changes the cluster from another home folder, and deletes it. With `from`, the user has the npm package,
 * and moves on to an app. Both need a package registry and Python 3.
 *
 * The emulator cannot play `cdk bootstrap` and its roles, change sets, the AWS Price List, or the boot of an AMI with GPUs.
 */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { CloudFormationClient } from '@aws-sdk/client-cloudformation';
import { stackEvents } from '@synkti/client/stacks';
import { ACCOUNT_ID } from '@synkti/rehearsal/test/internals';
import { inAccount, leaveRealAccount } from './account.ts';
import { check, journey, type User } from './shell.ts';

/** Its first execution ends only by a fault, so the result shows that it has continued from the checkpoint. */
const TRAIN = `import os, pathlib, time
state = pathlib.Path(os.environ["SYNKTI_CHECKPOINT_DIR"], "state")
if not state.exists():
    state.write_text("first half")
    pathlib.Path(os.environ["SYNKTI_CHECKPOINT_MARKER"]).write_text("{}")
    print("saved", flush=True)
    time.sleep(1200)
    raise SystemExit("No interruption has come.")
pathlib.Path("model.txt").write_text(state.read_text() + ", second half")
`;

/** Runs a command in the project, and checks its output. */
function shows(user: User, command: string, pattern: RegExp, what: string, code = 0): string {
  const output = user.shell(command, { cwd: join(user.folder, 'project'), codes: [code] });
  check(pattern.test(output), what, output);
  return output;
}

function runLocally(user: User): void {
  const cwd = join(user.folder, 'trial');
  user.write(
    'trial/count.py',
    'open("count.txt", "w").write(str(len(open("words.txt").read().split())))\nprint("counted")\n',
  );
  user.write('trial/words.txt', 'one two three\n');
  // The local cluster lives in the home folder, where the developer may have one too.
  const synkti = `HOME=${user.folder} synkti`;
  try {
    const printed = user.shell(`${synkti} run --local --id count count.py`, { cwd });
    check(/^counted$/m.test(printed), 'run --local shows what the program prints', printed);
    const difference = user.shell('python count.py > /dev/null && diff count.txt synkti-results/count/', {
      cwd,
      codes: null,
    });
    check(difference === '', 'run --local has the result of a plain run', difference);
  } finally {
    user.shell(`${synkti} down --local --yes`);
  }
}

async function runThroughInterruption(user: User): Promise<void> {
  const run = user.start('synkti run --cluster default train.py', join(user.folder, 'project'));
  try {
    await run.shows(/^saved$/m);
    shows(user, 'synkti up --python 3.14 --yes', /while tasks are open/, 'Python stays while a task runs', 2);
    shows(user, 'synkti down', /1 waiting or running task, .*[\s\S]*--yes/, 'down names the open task, and asks', 2);
    user.interrupt(`--cluster default --role arn:aws:iam::${ACCOUNT_ID}:role/fis`);
    const { code, output } = await run.ended;
    check(code === 0 && /interrupt/i.test(output), 'run reports the interruption, and succeeds', output);
  } finally {
    run.child.kill('SIGINT');
  }
  shows(user, 'cat synkti-results/*/model.txt', /^first half, second half$/, 'the result has both halves');
}

async function upRunDown(user: User): Promise<void> {
  const first = 'synkti up --max-vcpus 16 --python 3.13';
  shows(
    user,
    first,
    /a month[\s\S]*an hour[\s\S]*At most[\s\S]*bootstraps[\s\S]*--yes/,
    'up shows the cost, and asks',
    2,
  );
  // That call has validated the template, which takes longer than its synthesis.
  user.environment.CDK_VALIDATION = 'false';
  shows(user, `${first} --yes`, /^Create[\s\S]*bootstraps[\s\S]*is ready/m, 'only the consent creates anything');
  check(readdirSync(join(user.folder, 'project')).join() === 'train.py', 'up writes nothing into the project');
  shows(user, '! grep -l /synkti ../cache/synkti/cdk-*/package-lock.json', /^$/, 'npm has not fetched our name');
  await runThroughInterruption(user);

  const onGpu = 'synkti run --cluster default --gpus L4:1 echo ran on a GPU node';
  const [advised] =
    /synkti up .*/.exec(shows(user, onGpu, /synkti up .*--gpus L4$/m, 'run names the command', 2)) ?? [];
  const elsewhere = `mkdir ../other && cd ../other && HOME=$PWD XDG_CACHE_HOME= ${advised} --yes`;
  const onlyGpus = /GPUs +none -> L4\n +vCPUs +16 at .*\n +Python +3\.13\n[\s\S]*is ready[\s\S]*other\/\.cache/;
  shows(user, elsewhere, onlyGpus, 'up from another home folder changes only what it names');
  shows(user, onGpu, /^ran on a GPU node$/m, 'the cluster has the model');
  shows(user, 'synkti up', /Nothing was changed/, 'up without a change needs no consent');
  const init = 'cd ../other && synkti init tasks --from default && tar -tf synkti-*.tgz';
  shows(user, init, /app\.ts[\s\S]*dist\/lib\/index\.js/, 'the wheel can write the app, with a copy of the construct');

  const named = new RegExp(`${ACCOUNT_ID}, Region us-east-1[\\s\\S]*no waiting or running tasks[\\s\\S]*Deleted`);
  const deleted = shows(user, 'synkti down --yes', named, 'down names the account, and deletes the cluster');
  const [list, , , get, remove] = deleted.match(/(synkti tasks|aws s3) .*/g) ?? [];
  const [id] = /^train-\S+/m.exec(shows(user, `${list}`, /^train-\S+ +done/m, 'the bucket has kept the history')) ?? [];
  const download = get?.replace(' ID ', ` ${id} kept `);
  shows(user, `${download} && cat kept/model.txt`, /second half/, 'the bucket has kept the result');
  shows(user, `${remove}`, /remove_bucket/, 'the printed command deletes the bucket');
  const nodes = 'Name=tag:synkti:cluster,Values=default Name=instance-state-name,Values=pending,running';
  shows(user, `aws ec2 describe-instances --filters ${nodes}`, /"Reservations": \[\]/, 'no node is left');
  shows(user, 'synkti down --yes', /There is no cluster "default"/, 'a second down reports no success', 2);
}

async function eventsOf({ environment }: User, stack: string): Promise<string[]> {
  const { AWS_REGION: region = '', AWS_ENDPOINT_URL: endpoint = '' } = environment;
  const { AWS_ACCESS_KEY_ID: accessKeyId = '', AWS_SECRET_ACCESS_KEY: secretAccessKey = '' } = environment;
  const client = new CloudFormationClient({ region, endpoint, credentials: { accessKeyId, secretAccessKey } });
  const events = await stackEvents(client, stack).finally(() => client.destroy());
  return events.map(({ LogicalResourceId, ResourceStatus }) => `${LogicalResourceId} ${ResourceStatus}`);
}

async function upThenApp(user: User): Promise<void> {
  const asksForGpus = /is ready[\s\S]*request-service-quota-increase/;
  user.shell('aws s3 mb s3://results && echo value | synkti secrets set TOKEN --cluster lab');
  const subnets = `--subnets "$(aws ec2 describe-subnets --query 'Subnets[?DefaultForAz].SubnetId' --output text)"`;
  const access = '--write-bucket results --policy arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess --secret TOKEN';
  const team = `${subnets} ${access} --tag team=ml --system-packages jq`;
  shows(
    user,
    `synkti up lab --max-vcpus 5 --gpus L4 ${team} --yes`,
    asksForGpus,
    'a new account gets a cluster, and advice',
  );
  user.shell('synkti submit --cluster lab --id long -- sleep 3600');
  await user.repeat('synkti tasks list long --cluster lab --json', /"state": "running"/);
  const before = await eventsOf(user, 'synkti-lab');

  shows(user, 'synkti init tasks --from lab', /app\.ts[\s\S]*cluster "lab"/, 'init writes the app');
  shows(user, 'synkti up lab', /Nothing was changed/, 'the cluster is still that of up');
  const quiet = 'CDK_NOTICES=false CDK_DISABLE_CLI_TELEMETRY=true CDK_DISABLE_VERSION_CHECK=true';
  const npm = `${quiet} CDK_S3_FORCE_PATH_STYLE=true npm run`;
  shows(user, `${npm} deploy -- --method=direct --require-approval never`, /updating stack/, 'the app deploys');
  const events = (await eventsOf(user, 'synkti-lab')).slice(before.length);
  const isHarmless = (event: string): boolean => /^((synkti-lab|TasksAttributes\w+) UPDATE|CDKMetadata )/.test(event);
  check(events.length > 0 && events.every(isHarmless), 'the deployment removes only the mark of up', events.join('\n'));
  shows(
    user,
    'synkti tasks list long --cluster lab --json',
    /"state": "running"[\s\S]*"attempts": 1,/,
    'the task runs on',
  );

  for (const name of ['up', 'down']) {
    shows(user, `synkti ${name} lab --yes`, /managed\s+by\s+a\s+CDK\s+app/, `${name} refuses the stack of the app`, 2);
  }
  shows(user, 'synkti submit --cluster lab --gpus T4 -- true', /instanceTypes\.\n$/, 'the advice is for the app', 2);
  shows(user, `${npm} destroy -- --force --app cdk.out`, /synkti-lab: destroyed/, 'the app deletes the cluster');
}

await journey(async (user) => {
  leaveRealAccount(user);
  user.write('project/train.py', TRAIN);
  if (process.argv[2] === 'from') {
    user.install();
    return inAccount(user, '--new-account', upThenApp);
  }
  user.packWheels();
  // Both wheels have the same command, and this one has no CDK that it could use by accident.
  user.shell('python3 -m venv venv && venv/bin/pip install --quiet wheels/synkti_light-*.whl');
  user.environment.PATH = `${join(user.folder, 'venv/bin')}:${process.env.PATH}`;
  runLocally(user);
  await inAccount(user, '', upRunDown);
});
