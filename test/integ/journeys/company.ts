/**
 * The real CDK deploys a cluster of `up` and a service into an emulated account with shared subnets, a permissions boundary,
 * a default key for volumes, and required tags. It follows docs/company-accounts.md, and needs the AWS CLI.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { linkCdkOfUp, linkThisVersion } from '../../released/install.ts';
import { inAccount, leaveRealAccount } from './account.ts';
import { check, journey, ROOT, type User } from './shell.ts';

const IMAGE = '/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-6.12-x86_64';
const NEW_AMI = 'ami-0123456789abcdef0';
const BIN = join(ROOT, 'node_modules/.bin');
const DEPLOY = `CDK_NOTICES=false CDK_DISABLE_CLI_TELEMETRY=true CDK_DISABLE_VERSION_CHECK=true CDK_S3_FORCE_PATH_STYLE=true \
  ${BIN}/cdk deploy --app '${BIN}/tsx app.ts' --method=direct --require-approval never`;

interface Account {
  readonly Subnets: string;
  readonly Vpc: string;
  readonly Key: string;
}

function shows(user: User, command: string, pattern: RegExp, what: string, code = 0): string {
  const output = user.shell(command, { cwd: join(user.folder, 'project'), codes: [code] });
  check(pattern.test(output), what, output);
  return output;
}

async function restrictAccount(user: User): Promise<Account> {
  const template = `--template-body file://${ROOT}/examples/company-account.json`;
  user.shell(`aws cloudformation create-stack --stack-name CDKToolkit ${template} --capabilities CAPABILITY_NAMED_IAM`);
  const describe = 'aws cloudformation describe-stacks --stack-name CDKToolkit';
  await user.repeat(describe, /CREATE_COMPLETE/);
  user.shell('aws ec2 modify-ebs-default-kms-key-id --kms-key-id alias/company-volumes');
  return Object.fromEntries(
    JSON.parse(user.shell(`${describe} --query 'Stacks[0].Outputs[].[OutputKey, OutputValue]'`)),
  ) as Account;
}

function createCluster(user: User, { Subnets, Key }: Account): void {
  const up = `synkti up lab --subnets ${Subnets} --tag CostCenter=42 --max-vcpus 8 --yes`;
  const refusal = shows(user, up, new RegExp(`--volume-key ${Key}`), 'up stops at the default key', 1);
  const advised = /synkti up .*/.exec(refusal)?.[0];
  shows(user, `${advised} --permissions-boundary none`, /iam:CreateRole/, 'a role needs the boundary', 1);
  shows(user, `${advised}`, /Boundary .*company-boundary[\s\S]*is ready/, 'up adopts the boundary');
  shows(user, 'synkti run --cluster lab echo it ran', /^it ran$/m, 'a task runs');
}

function updateImage(user: User): void {
  user.shell(`aws ssm put-parameter --name ${IMAGE} --type String --value ${NEW_AMI}`);
  shows(user, 'synkti up lab', /newer machine image[\s\S]*Nothing was changed/, 'up only reports a newer image');
  shows(user, 'synkti up lab --update-image --yes', /is ready/, 'the flag deploys it');
  shows(user, 'synkti up lab --update-image', new RegExp(`${NEW_AMI} is the latest`), 'the stack has the image');
  shows(user, 'aws ssm get-parameter --name /synkti/lab/spec', new RegExp(NEW_AMI), 'new nodes get it');
}

function exportCluster(user: User): void {
  user.shell('mkdir lab && cd lab && synkti init tasks --from lab');
  user.edit('lab/app.ts', [['clusterName: name,', 'clusterName: name,\n    monitoring: { dashboard: true },']]);
  shows(user, `cd ../lab && ${DEPLOY}`, /CREATE_COMPLETE.*CloudWatch::Dashboard/, 'the exported app takes options');
  shows(user, 'synkti run --cluster lab echo it ran again', /^it ran again$/m, 'the app keeps the settings');
}

function deployService(user: User, { Subnets, Vpc, Key }: Account): void {
  const sample = (path: string): string => readFileSync(join(ROOT, 'examples/init', path), 'utf8');
  user.write('shop/app.ts', sample('service.ts'));
  user.write('shop/server/server.mjs', sample('server/server.mjs'));
  const network = {
    vpcId: Vpc,
    vpcCidrBlock: '10.0.0.0/16',
    availabilityZones: ['us-east-1a', 'us-east-1b'],
    privateSubnetIds: Subnets.split(','),
  };
  user.edit('shop/app.ts', [
    ['aws_ec2 as ec2,', 'aws_ec2 as ec2, aws_kms as kms, PermissionsBoundary, Tags,'],
    [
      '{ env });',
      "{ env, permissionsBoundary: PermissionsBoundary.fromName('company-boundary') });\nTags.of(stack).add('CostCenter', '42');",
    ],
    [
      "new ec2.Vpc(stack, 'Vpc', { availabilityZones, subnetConfiguration }),\n  subnets,",
      `ec2.Vpc.fromVpcAttributes(stack, 'Vpc', ${JSON.stringify(network)}),\n  machine: { volumeKey: kms.Key.fromKeyArn(stack, 'Key', '${Key}') },`,
    ],
    ['internetFacing: true', 'internetFacing: false'],
  ]);
  shows(user, `cd ../shop && ${DEPLOY}`, /synkti-shop\.Url/, 'the service deploys');
  shows(user, 'synkti status --cluster shop', /serving/, 'its nodes serve');
}

await journey(async (user) => {
  leaveRealAccount(user);
  linkThisVersion(user);
  linkCdkOfUp(user);
  user.write('project/README', '');
  user.environment.CDK_VALIDATION = 'false';
  await inAccount(user, '', async () => {
    const account = await restrictAccount(user);
    createCluster(user, account);
    updateImage(user);
    exportCluster(user);
    deployService(user, account);
  });
});
