/**
 * The `synkti up` of the previous release creates a cluster in a rehearsal, and that of this version upgrades it while tasks
 * are open. Run it with `node test/integ/upgrade-up.ts` after `npm run prepack`. It needs the repository's history.
 */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { CloudFormationClient, DescribeStackResourcesCommand } from '@aws-sdk/client-cloudformation';
import { VERSION } from '@synkti/simulator';
import { releaseOf } from '@synkti/testing/releases';
import { buildRelease } from '../released/build.ts';
import { linkCdkOfUp, linkThisVersion } from '../released/install.ts';
import { inAccount, leaveRealAccount } from './journeys/account.ts';
import { check, journey, type User } from './journeys/shell.ts';

const { version } = releaseOf();
const OLD = `node ${join(buildRelease(version), 'dist/synkti.mjs')}`;

/** None of these is a default, so an upgrade that forgets one of them changes it. */
const FLAGS = `--gpus L4 --max-vcpus 16 --python 3.14 --read-bucket inputs --write-bucket results --secret TOKEN \
  --policy arn:aws:iam::aws:policy/AmazonS3ReadOnlyAccess --tag 'Cost Center=München' --system-packages jq`;
const SETTINGS = [
  'gpus',
  'maxVcpus',
  'python',
  'zones',
  'types',
  'readBuckets',
  'writeBuckets',
  'policies',
  'secrets',
  'tags',
  'systemPackages',
];

/** Each version replaces these policies on purpose. They keep the permissions of the old nodes during a deployment. */
const POLICY_COPY = /^\w+UntilProof/;

/** Its result is the number of the execution that started without a checkpoint. */
const TRAIN = `[ -e ck/start ] || echo "started in $SYNKTI_FENCING_TOKEN" > ck/start
touch "$SYNKTI_CHECKPOINT_MARKER"
echo saved
until [ -e "$1" ]; do sleep 1; done
cp ck/start out/
`;

/** The progress on stderr follows the result. */
const resultIn = (output: string): Record<string, unknown> => JSON.parse(/^\{.*?^\}/ms.exec(output)?.[0] ?? output);

/** Returns the logical and the physical ID of each resource. A replacement has another physical ID. */
async function resourcesOf({ environment }: User): Promise<string[]> {
  const { AWS_REGION: region = '', AWS_ENDPOINT_URL: endpoint = '' } = environment;
  const { AWS_ACCESS_KEY_ID: accessKeyId = '', AWS_SECRET_ACCESS_KEY: secretAccessKey = '' } = environment;
  const client = new CloudFormationClient({ region, endpoint, credentials: { accessKeyId, secretAccessKey } });
  const command = new DescribeStackResourcesCommand({ StackName: 'synkti-lab' });
  const { StackResources = [] } = await client.send(command).finally(() => client.destroy());
  return StackResources.filter(({ ResourceStatus = '' }) => !ResourceStatus.startsWith('DELETE')).map(
    ({ LogicalResourceId, PhysicalResourceId }) => `${LogicalResourceId} ${PhysicalResourceId}`,
  );
}

async function submitWithRelease(user: User): Promise<void> {
  user.write('project/train.sh', TRAIN);
  const submit = (words: string): string => user.shell(`${OLD} submit --cluster lab --output out ${words}`);
  submit(`--id running --workdir project --checkpoint ck -- sh train.sh ${user.folder}/go`);
  submit(`--id blocked --after running -- sh -c 'echo later > out/text'`);
  submit(`--id done --wait -- sh -c 'echo earlier > out/text'`);
  await user.repeat(`${OLD} tasks logs running --cluster lab`, /^saved$/m);
}

async function upgrade(user: User): Promise<void> {
  user.shell(`aws s3 mb s3://inputs && aws s3 mb s3://results && echo value | ${OLD} secrets set TOKEN --cluster lab`);
  const created = resultIn(user.shell(`${OLD} up lab ${FLAGS} --yes --json`));
  check(created.action === 'create' && created.release === version, `${version} creates the cluster`);
  await submitWithRelease(user);
  const before = await resourcesOf(user);

  // A flag may repeat a stored setting. The second call shows what the first one has stored.
  for (const action of ['upgrade', 'none']) {
    const output = user.shell('synkti up lab --max-vcpus 16 --yes --json');
    const result = resultIn(output);
    check(result.action === action && result.release === VERSION, `the action of up is "${action}"`, output);
    const isKept = (name: string): boolean => name in created && isDeepStrictEqual(result[name], created[name]);
    check(SETTINGS.every(isKept), 'the settings stay', JSON.stringify({ created, result }));
  }
  const after = await resourcesOf(user);
  const lost = before.filter((resource) => !after.includes(resource) && !POLICY_COPY.test(resource));
  check(before.length > 0 && lost.length === 0, 'the stack keeps its resources', lost.join('\n'));
  const refusal = user.shell(`${OLD} up lab --yes`, { codes: [2] });
  check(refusal.includes(`Install ${VERSION} or later`), `${version} no longer changes the cluster`, refusal);

  user.write('go', '');
  user.shell('synkti tasks follow running blocked --cluster lab');
  for (const [id, text] of Object.entries({ done: 'earlier', running: 'started in 1', blocked: 'later' })) {
    const output = user.shell(`synkti tasks get ${id} ${id} --cluster lab && cat ${id}/*`);
    check(output.split('\n').includes(text), `the task "${id}" has its output`, output);
  }
}

await journey(async (user) => {
  leaveRealAccount(user);
  linkThisVersion(user);
  linkCdkOfUp(user);
  // journeys/up.ts validates the template, which takes longer than its synthesis.
  user.environment.CDK_VALIDATION = 'false';
  await inAccount(user, '', upgrade);
});
