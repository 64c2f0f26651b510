/**
 * A team creates a cluster in its own subnets with `synkti up`, and the real CDK deploys it to a rehearsal. Tasks install a
 * package from a private index, use the team's buckets with boto3, and survive an interruption. After `down`, a colleague
 * reads the results. It needs a package registry, Python 3, and the AWS CLI.
 *
 * The emulator's buckets have no KMS keys, so test/lib/up-team.long.test.ts covers those. company.ts has a restricted account.
 */
import { join } from 'node:path';
import { ACCOUNT_ID } from '@synkti/rehearsal/test/internals';
import { linkCdkOfUp, linkThisVersion } from '../../released/install.ts';
import { inAccount, leaveRealAccount } from './account.ts';
import { check, journey, type User } from './shell.ts';

const PASSWORD = 'only-for-the-team';

/** Serves one wheel to clients that know the password. */
const INDEX = `import base64, http.server, os, zipfile
os.makedirs("simple/synkti-journey-private")
with zipfile.ZipFile("simple/synkti-journey-private/synkti_journey_private-1.0-py3-none-any.whl", "w") as wheel:
    wheel.writestr("private.py", "def total(text): return sum(map(int, text.split()))")
    info = "synkti_journey_private-1.0.dist-info/"
    wheel.writestr(info + "METADATA", "Metadata-Version: 2.1\\nName: synkti-journey-private\\nVersion: 1.0\\n")
    wheel.writestr(info + "WHEEL", "Wheel-Version: 1.0\\nRoot-Is-Purelib: true\\nTag: py3-none-any\\n")
    wheel.writestr(info + "RECORD", "")

class Handler(http.server.SimpleHTTPRequestHandler):
    def send_head(self):
        if self.headers["Authorization"] == "Basic " + base64.b64encode(b"team:${PASSWORD}").decode():
            return super().send_head()
        self.send_error(401)

server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
print("port", server.server_port, flush=True)
server.serve_forever()
`;

/** The first execution of one member ends only by a fault. */
const TRAIN = `import json, os, pathlib, time
import boto3, private
s3, factor = boto3.client("s3"), int(os.environ["FACTOR"])
state = pathlib.Path(os.environ["SYNKTI_CHECKPOINT_DIR"], "total")
if not state.exists():
    state.write_text(str(private.total(s3.get_object(Bucket="team-data", Key="set/numbers")["Body"].read())))
    pathlib.Path(os.environ["SYNKTI_CHECKPOINT_MARKER"]).write_text("{}")
    print("saved", flush=True)
    if factor == 100:
        time.sleep(1200)
        raise SystemExit("No interruption has come.")
score = factor * int(state.read_text())
s3.put_object(Bucket="team-results", Key=f"score-{factor}", Body=str(score))
pathlib.Path("score.txt").write_text(str(score))
for call, bucket in (s3.get_object, "payroll"), (s3.put_object, "team-data"):
    try:
        call(Bucket=bucket, Key="set/numbers")
    except s3.exceptions.ClientError as error:
        print(bucket, error.response["Error"]["Code"])
print(json.dumps({"score": score}))
`;

const LIST_BUCKETS = `import boto3
s3 = boto3.client("s3")
for bucket in sorted(one["Name"] for one in s3.list_buckets()["Buckets"]):
    try:
        print(bucket, "has", s3.list_objects_v2(Bucket=bucket)["KeyCount"])
    except s3.exceptions.ClientError as error:
        print(bucket, error.response["Error"]["Code"])
`;

/** The company's bootstrap has its own qualifier. */
const BOOTSTRAP = {
  Parameters: { Qualifier: { Type: 'String' } },
  Resources: {
    Assets: { Type: 'AWS::S3::Bucket', Properties: { BucketName: `cdk-company-assets-${ACCOUNT_ID}-us-east-1` } },
    Version: {
      Type: 'AWS::SSM::Parameter',
      Properties: { Name: '/cdk-bootstrap/company/version', Type: 'String', Value: '30' },
    },
  },
};

/** Its keys claim to expire after five seconds. */
const LOGIN = `printf '{"Version": 1, "AccessKeyId": "%s", "SecretAccessKey": "%s", "Expiration": "%s"}' \\
  "$AWS_ACCESS_KEY_ID" "$AWS_SECRET_ACCESS_KEY" "$(date -u -d '5 seconds' +%FT%TZ)"
`;

function shows(user: User, command: string, pattern: RegExp, what: string, code = 0): string {
  const output = user.shell(command, { cwd: join(user.folder, 'project'), codes: [code] });
  check(pattern.test(output) && !output.includes(PASSWORD), what, output);
  return output;
}

const readShared = (user: User): string =>
  user.shell('aws ec2 describe-subnets && aws cloudformation describe-stack-events --stack-name CDKToolkit');

/** Returns two of the account's subnets. */
async function prepareAccount(user: User): Promise<string[]> {
  user.write('bootstrap.json', JSON.stringify(BOOTSTRAP));
  const qualifier = '--parameters ParameterKey=Qualifier,ParameterValue=company';
  user.shell(
    `aws cloudformation create-stack --stack-name CDKToolkit --template-body file://bootstrap.json ${qualifier}`,
  );
  for (const bucket of ['team-data', 'team-results', 'payroll']) {
    user.shell(`aws s3 mb s3://${bucket} && echo 1 2 4 | aws s3 cp - s3://${bucket}/set/numbers`);
  }
  await user.repeat('aws cloudformation describe-stacks --stack-name CDKToolkit', /CREATE_COMPLETE/);
  return JSON.parse(user.shell('aws ec2 describe-subnets --query "Subnets[?DefaultForAz].SubnetId"')).slice(1, 3);
}

function create(user: User, subnets: readonly string[], port: string): void {
  const access = '--read-bucket team-data --write-bucket s3://team-results --secret PIP_EXTRA_INDEX_URL';
  const up = `synkti up --subnets ${subnets} ${access} --tag 'Cost Center=München' --system-packages graphviz --yes`;
  const [set] = /synkti secrets set .*/.exec(shows(user, up, /has no value/, 'up checks the secret first', 2)) ?? [];
  const url = `http://team:${PASSWORD}@127.0.0.1:${port}/simple`;
  shows(user, `echo ${url} | ${set}`, /^Stored/, 'a secret can be set before the cluster exists');
  user.write('login.sh', LOGIN);
  user.write('config', `[profile login]\ncredential_process = sh ${user.folder}/login.sh\n`);
  const plan = /can read .*\n {2}team-data\n.*write.*\n {2}team-results\n[\s\S]*qualifier company[\s\S]*is ready/;
  shows(user, `AWS_CONFIG_FILE=../config ${up} --profile login`, plan, 'up deploys with short-lived credentials');
  shows(user, 'synkti up', /Cost Center=München[\s\S]*Nothing was changed/, 'the stack has stored the settings');
}

async function sweep(user: User, subnets: readonly string[]): Promise<void> {
  const run = user.start('synkti run --id sweep --cpus 1 --each FACTOR=100,10 train.py', join(user.folder, 'project'));
  try {
    await Promise.race([run.ended, user.repeat('synkti tasks logs sweep-0', /^saved$|rror/m)]);
    const tagged = `--filters 'Name=tag:Cost Center,Values=München' --output text --query`;
    const inSubnets = new RegExp(`^((${subnets.join('|')})\\s+)+$`);
    shows(
      user,
      `aws ec2 describe-instances ${tagged} Reservations[].Instances[].SubnetId`,
      inSubnets,
      'tagged nodes run in the subnets',
    );
    shows(
      user,
      'aws cloudformation describe-stacks --stack-name synkti-default',
      /"Key": "Cost Center"/,
      'the stack has the tag',
    );
    const node = /i-[0-9a-f]{17}/.exec(user.shell('synkti tasks show sweep-0'))?.[0];
    user.interrupt(`--node ${node} --role arn:aws:iam::${ACCOUNT_ID}:role/fis`);
    const { code, output } = await run.ended;
    check(code === 0, 'the sweep survives the interruption', output);
  } finally {
    run.child.kill('SIGINT');
  }
  shows(user, 'aws s3 cp s3://team-results/score-100 -', /^700$/, 'the task has read one bucket and written another');
  shows(user, 'synkti tasks logs sweep-0', /^payroll AccessDenied\nteam-data AccessDenied$/m, 'it may do nothing else');
}

/** A node with the former settings is still there when the next tasks are submitted. */
function grantMore(user: User): void {
  user.shell('synkti submit --id busy --memory 64MiB -- sleep 1200');
  const read = `synkti run --data s3://payroll/set sh -c 'cat $SYNKTI_DATA_DIR/0/numbers'`;
  const refusal = shows(user, read, /--read-bucket payroll,team-data/, 'the advice keeps the other bucket', 2);
  const policy = '--policy arn:aws:iam::aws:policy/AmazonS3FullAccess';
  shows(user, `${/synkti up .*/.exec(refusal)?.[0]} ${policy} --yes`, /payroll \(new\)\n {2}team-data\n/, 'up adds it');
  shows(user, read, /^1 2 4$/m, '--data works at once');
  const protectedBuckets =
    /^cdk-company\S+ AccessDenied$[\s\S]*^payroll has 1$[\s\S]*^synkti-default\S+ AccessDenied$/m;
  shows(user, 'synkti run buckets.py', protectedBuckets, "AmazonS3FullAccess does not open the cluster's buckets");
}

function readAfterDown(user: User): void {
  const deleted = shows(
    user,
    'synkti down --yes',
    /Deleted[\s\S]*synkti tasks list .*--bucket/,
    'down says how to read the history',
  );
  const bucket = /--bucket \S+/.exec(deleted)?.[0];
  const tasks = 'mkdir -p ../colleague && cd ../colleague && HOME=$PWD SYNKTI_CLUSTER= synkti tasks';
  shows(
    user,
    `${tasks} list sweep --sort score ${bucket}`,
    / score\n.* FACTOR=10 .* 70\n.* FACTOR=100 .* 700\n/,
    'a colleague reads the table',
  );
  shows(user, `${tasks} logs sweep-0 ${bucket}`, /"score": 700/, 'a colleague reads the logs');
  shows(user, `${tasks} get sweep-0 out ${bucket} && cat out/score.txt`, /^700/m, 'a colleague gets the files');
}

await journey(async (user) => {
  leaveRealAccount(user);
  linkThisVersion(user);
  linkCdkOfUp(user);
  user.write('index/serve.py', INDEX);
  user.write('project/train.py', TRAIN);
  user.write('project/buckets.py', LIST_BUCKETS);
  user.write('project/requirements.txt', 'boto3\nsynkti-journey-private\n');
  const index = user.start('python3 serve.py 2> log', join(user.folder, 'index'));
  try {
    const port = /\d+/.exec(await index.shows(/port \d+\n/))?.[0] ?? '';
    await inAccount(user, '', async () => {
      user.environment.SYNKTI_CLUSTER = 'default';
      const subnets = await prepareAccount(user);
      const before = readShared(user);
      create(user, subnets, port);
      user.environment.CDK_VALIDATION = 'false';
      await sweep(user, subnets);
      grantMore(user);
      readAfterDown(user);
      check(readShared(user) === before, 'the network and the bootstrap stack are unchanged');
    });
  } finally {
    index.child.kill();
  }
});
