/**
 * A new user goes from an empty folder to a first result with each `synkti init`. A rehearsal plays the AWS account, with and
 * without the quotas of a new one. The argument `others` selects the cases that only a release runs. It needs a package
 * registry and Python 3.
 *
 * The scripts run with the real command line of the CDK. The emulator has no change sets, so `cdk deploy` gets
 * `--method=direct`, and two calls replace `cdk bootstrap`.
 */
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { DeleteParameterCommand, PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { ACCOUNT_ID } from '@synkti/rehearsal/test/internals';
import { check, checkReport, journey, REHEARSED, type User } from './shell.ts';

const IS_RELEASE = process.argv[2] === 'others';
const NEW_ACCOUNT = '--new-account';
const DEPLOY_FLAGS = '-- --method=direct --require-approval never';
const BOOTSTRAP_PARAMETER = '/cdk-bootstrap/hnb659fds/version';

interface Project {
  readonly cwd: string;
  /** Starts a script of the project if its name follows. */
  readonly run: string;
  /** What `synkti init` has printed. */
  readonly printed: string;
}

/** Returns the command for the first task, as the user would copy it. */
const submitOf = ({ printed }: Project): string => /npx synkti submit[\s\S]*train\.py/.exec(printed)?.[0] ?? 'false';

function startEmpty(user: User, packed: string): Project {
  const cwd = join(user.folder, 'training');
  // Without --prefix, npm would install into this project of the parent folder.
  user.write('package.json', '{}');
  mkdirSync(cwd);
  user.shell(`npm install --prefix . ${packed}`, { cwd });
  return { cwd, run: 'npm run ', printed: user.shell('npx synkti init tasks', { cwd }) };
}

/** Later projects get links to the packages of the first one, so that their `npm install` has little to do. */
function shareInstallation(user: User, folder: string): void {
  user.shell(`cp -al training/node_modules ${folder}/ && cp training/package-lock.json ${folder}/`);
  // npm rewrites this file in place, so a link would change it for all projects.
  user.shell(`cp --remove-destination training/node_modules/.package-lock.json ${folder}/node_modules/`);
}

function startAsModule(user: User, packed: string): Project {
  const cwd = join(user.folder, 'gpu');
  user.write('gpu/package.json', JSON.stringify({ type: 'module', dependencies: { synkti: `file:${packed}` } }));
  shareInstallation(user, 'gpu');
  return { cwd, run: 'npm run ', printed: user.shell('npx synkti init tasks --gpu', { cwd }) };
}

/** This project has a script of the same name, and does not depend on Synkti yet. */
function startAsCommonJs(user: User): Project {
  const cwd = join(user.folder, 'shop');
  user.write('shop/package.json', JSON.stringify({ type: 'commonjs', scripts: { deploy: 'exit 1' } }));
  const printed = user.shell('../training/node_modules/.bin/synkti init service', { cwd });
  shareInstallation(user, 'shop');
  return { cwd, run: 'npm run synkti:', printed };
}

async function rehearseTask(user: User, { cwd, run }: Project, flags = '', meanwhile = async () => {}): Promise<void> {
  // Nobody reads a pipe while another command runs, so the report goes into a file.
  const rehearsal = user.start(`${run}rehearse${flags} > rehearsal.txt 2>&1`, cwd);
  await meanwhile().finally(() => rehearsal.ended);
  const report = readFileSync(join(cwd, 'rehearsal.txt'), 'utf8');
  for (const fault of ['notice', 'crash']) {
    check(report.includes(`PASS  The result is the same after a ${fault}`), `the sample survives a ${fault}`, report);
  }
  check(report.includes('PASS  Every task succeeds'), 'the sample succeeds in the rehearsal', report);
  check(/^ {2}1\. Interrupted after/m.test(report), 'the interruption hits the running sample', report);
  const isHonest = report.includes('only 1 retained resource remains') && !/no resources/i.test(report);
  check(isHonest, 'the rehearsal says that the bucket remains', report);
}

/** Runs commands beside a rehearsal of the project's app, and then forgets the variables of that rehearsal. */
async function during(user: User, { cwd }: Project, flags: string, act: (shown: string) => unknown): Promise<void> {
  const own = { ...user.environment };
  // Without npx, which does not forward Ctrl-C.
  await user.during(`node_modules/.bin/synkti rehearse --app ${flags}`, async (shown) => void (await act(shown)), cwd);
  for (const name of Object.keys(user.environment)) if (!(name in own)) delete user.environment[name];
}

/** A rehearsal that has deleted its stack is an account without clusters, whose Region has the app's instance types. */
async function inAccount(user: User, project: Project, flags: string, act: () => unknown): Promise<void> {
  await during(user, project, `--delete @1s ${flags}`, async () => {
    await bootstrap(user);
    await act();
  });
}

function clientsOf({ environment }: User) {
  const { AWS_REGION: region = '', AWS_ENDPOINT_URL: endpoint = '' } = environment;
  const { AWS_ACCESS_KEY_ID: accessKeyId = '', AWS_SECRET_ACCESS_KEY: secretAccessKey = '' } = environment;
  const config = { region, endpoint, credentials: { accessKeyId, secretAccessKey } };
  return { region, s3: new S3Client({ ...config, forcePathStyle: true }), ssm: new SSMClient(config) };
}

/** Creates the parts of the bootstrap stack that `cdk deploy` needs. */
async function bootstrap(user: User): Promise<void> {
  const { region, s3, ssm } = clientsOf(user);
  const Bucket = `cdk-hnb659fds-assets-${ACCOUNT_ID}-${region}`;
  await s3.send(new CreateBucketCommand({ Bucket })).catch(ignoring('BucketAlreadyOwnedByYou'));
  await ssm.send(new PutParameterCommand({ Name: BOOTSTRAP_PARAMETER, Type: 'String', Value: '30', Overwrite: true }));
}

const ignoring = (name: string) => (error: Error) => {
  if (error.name !== name) throw error;
};

async function deployWithoutBootstrap(user: User, { cwd, run }: Project): Promise<void> {
  const { ssm } = clientsOf(user);
  await ssm.send(new DeleteParameterCommand({ Name: BOOTSTRAP_PARAMETER })).catch(ignoring('ParameterNotFound'));
  const output = user.shell(`${run}deploy`, { cwd, codes: [2] });
  check(/Nothing was deployed.*\n {2}npx cdk bootstrap/.test(output), 'no bootstrap without consent', output);
}

function train(user: User, { cwd }: Project, submit: string): void {
  const output = user.shell(submit, { cwd });
  check(/^trained$/m.test(output), 'the sample runs to its end', output);
  const get = /npx synkti tasks get .*/.exec(output)?.[0] ?? 'false';
  user.shell(get, { cwd });
  const model = user.shell('find . -name node_modules -prune -o -name model.json -exec cat {} \\; -exec rm {} \\;', {
    cwd,
  });
  check(model === '{"steps": 20}', 'the suggested command downloads the model', model);
}

function destroy(user: User, { cwd, run }: Project): void {
  // The CDK reads the app that it has synthesized for the deployment.
  const output = user.shell(`${run}destroy -- --force --app cdk.out`, { cwd });
  check(/synkti-\w+: destroyed/.test(output), 'the stack is deleted', output);
  const again = user.shell(`${run}destroy -- --force`, { cwd, codes: [1] });
  const isHonest = again.includes(`in account ${ACCOUNT_ID}, Region`) && !again.includes('destroyed');
  check(isHonest, 'a stack that does not exist is not reported as destroyed', again);
}

function deployAndTrain(user: User, project: Project): void {
  user.shell(`${project.run}deploy ${DEPLOY_FLAGS}`, project);
  train(user, project, submitOf(project));
  destroy(user, project);
}

async function deployAndRequest(user: User, project: Project): Promise<void> {
  const output = user.shell(`${project.run}deploy ${DEPLOY_FLAGS}`, project);
  const host = /^synkti-shop\.Url = http:\/\/(\S+)/m.exec(output)?.[1];
  // The emulator moves the ports that require root.
  await user.repeat(`curl --silent --noproxy '*' http://${host}:8080`, /^hello from slot [01]$/m);
  check(true, 'the service responds at the address that the deployment prints');
  // A new version takes minutes to roll out, even without its bake time.
  const withoutBakeTime =
    's/{ App,/{ App, Duration,/; s/^  capacity:/  deployment: { bakeTime: Duration.minutes(0) },\\n&/';
  if (IS_RELEASE) user.shell(`sed -i 's/hello/welcome/; ${withoutBakeTime}' server/server.mjs app.*ts`, project);
  const again = user.shell(`${project.run}deploy ${DEPLOY_FLAGS}`, project);
  check(again.includes(`http://${host}`), 'a second deployment works, and keeps the address', again);
  if (IS_RELEASE) await user.repeat(`curl --silent --noproxy '*' http://${host}:8080`, /^welcome from slot/m);
  destroy(user, project);
}

function deployWithoutQuota(user: User, { cwd, run }: Project): void {
  const output = user.shell(`${run}deploy ${DEPLOY_FLAGS}`, { cwd, codes: [1] });
  const hasReason = /quota/i.test(output) && output.includes('request-service-quota-increase');
  check(hasReason && output.includes('Nothing was deployed'), 'the deployment stops at the quota for GPUs', output);
}

/** The user deploys although the check has failed. */
async function submitWithoutQuota(user: User, project: Project): Promise<void> {
  user.shell('npx cdk deploy --method=direct --require-approval never', project);
  // Without npx, which does not forward Ctrl-C.
  const waiting = user.start(submitOf(project).replace('npx ', 'node_modules/.bin/'), project.cwd);
  try {
    check(true, `submit --wait says why: ${/.*quota.*/i.exec(await waiting.shows(/quota.*\n/i))?.[0]}`);
  } finally {
    waiting.child.kill('SIGINT');
    await waiting.ended;
  }
}

const useLocalCluster = (user: User, project: Project): Promise<void> =>
  during(user, project, '', (shown) => {
    check(!/ launched, |>> /.test(shown), 'the local cluster is quiet', shown);
    train(user, project, submitOf(project));
  });

await journey(async (user) => {
  // Neither the settings of this machine nor the CDK's own services take part.
  for (const name of Object.keys(user.environment)) if (name.startsWith('AWS_')) delete user.environment[name];
  Object.assign(user.environment, {
    AWS_CONFIG_FILE: '/dev/null',
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
    AWS_EC2_METADATA_DISABLED: 'true',
    CDK_HOME: join(user.folder, 'cdk-home'),
    CDK_NOTICES: 'false',
    CDK_DISABLE_CLI_TELEMETRY: 'true',
    CDK_DISABLE_VERSION_CHECK: 'true',
    CDK_S3_FORCE_PATH_STYLE: 'true',
    npm_config_prefer_offline: 'true',
    npm_config_audit: 'false',
  });
  const packed = user.pack();
  const tasks = startEmpty(user, packed);
  // The first script installs the packages.
  user.shell(`${tasks.run}rehearse -- --help`, tasks);
  const service = startAsCommonJs(user);
  const { scripts } = JSON.parse(readFileSync(join(service.cwd, 'package.json'), 'utf8'));
  check(scripts.deploy === 'exit 1', "the project's own script stays");
  const [ofTasks, ofService] = IS_RELEASE ? ['', NEW_ACCOUNT] : [NEW_ACCOUNT, ''];
  user.shell(`${service.run}rehearse -- --help`, service);
  // The three runs of the rehearsal mostly wait, so the other project goes on meanwhile.
  await rehearseTask(user, tasks, IS_RELEASE ? ` -- ${NEW_ACCOUNT}` : '', () =>
    inAccount(user, service, ofService, () => deployAndRequest(user, service)),
  );
  await inAccount(user, tasks, ofTasks, () => deployAndTrain(user, tasks));
  if (!IS_RELEASE) return;

  const gpu = startAsModule(user, packed);
  await rehearseTask(user, gpu);
  await inAccount(user, gpu, NEW_ACCOUNT, async () => {
    deployWithoutQuota(user, gpu);
    await submitWithoutQuota(user, gpu);
  });
  await inAccount(user, gpu, '', async () => {
    deployAndTrain(user, gpu);
    await deployWithoutBootstrap(user, gpu);
  });
  checkReport('the service', user.shell(`${service.run}rehearse`, { ...service, ...REHEARSED }));
  await useLocalCluster(user, tasks);
});
