/**
 * A new user deploys the example of a fresh clone with the real command line of the CDK, as docs/construct.md says. With
 * the argument `broken`, they instead break a first deployment in five ways, and read each cause in its output.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { check, journey, ROOT, type User } from './shell.ts';

const DEPLOY = 'cdk deploy --method=direct --require-approval never';

/** Returns the commands of a block in the manual's section on the emulator. */
function documented(start: string): string[] {
  const page = readFileSync(join(ROOT, 'docs/construct.md'), 'utf8');
  const blocks = [...page.matchAll(/^```sh\n([\s\S]*?)^```/gm)].map(([, text = '']) => text);
  const block = blocks.find((text) => text.startsWith(start)) ?? 'false';
  return block.trim().split('\n');
}

/** Copies the files that Git knows, so there is no dist/. A link to the packages stands in for `npm ci`. */
function clone(user: User): void {
  user.shell(`git ls-files -z --cached --others --exclude-standard | tar -c --null -T - | tar -x -C ${user.folder}`, {
    cwd: ROOT,
  });
  user.shell(`ln -s ${ROOT}/node_modules . && test ! -e dist`);
}

function deployExample(user: User, deploy: string): void {
  check(user.shell('npx cdk diff').includes('[+] AWS::EC2::LaunchTemplate'), 'diff shows the new resources');
  const output = user.shell(`${deploy} --require-approval never`);
  const step = (number: number): string => new RegExp(`\\.Step${number}\\w+ = (.*)`).exec(output)?.[1] ?? 'false';
  const answer = user.shell(step(1));
  check(/^ok$/m.test(answer), 'the service answers a request from inside the VPC', answer);
  check(/of 6 slots serve/.test(user.shell(step(2), { codes: [0, 1] })), 'status finds the cluster');
  user.shell(`${step(3)} --dry-run --force`);
  check(user.shell(`${step(4)} --force`).includes('SynktiExample: destroyed'), 'the stack is deleted');
}

const deny = (action: string): string =>
  `cluster.grantPrincipal.addToPrincipalPolicy(new iam.PolicyStatement({ effect: iam.Effect.DENY, actions: ['${action}'], resources: ['*'] }));`;

interface Break {
  readonly cause: RegExp;
  readonly workload?: string;
  readonly code?: string;
  readonly flags?: string;
}

const BREAKS: Readonly<Record<string, Break>> = {
  download: {
    code: deny('s3:GetObject'),
    cause: /reported: "This node cannot boot: aws s3 cp .*agent\.mjs failed: .*\(403\)/,
  },
  spec: { code: deny('ssm:GetParameter'), cause: /reported: "The agent cannot start: .*\/synkti\/spec\/spec.*Denied/ },
  secret: { code: deny('secretsmanager:GetSecretValue'), cause: /reported: "The agent cannot start: .*secret/i },
  agent: { flags: '-c synkti:bundles=$PWD/../broken', cause: /reported: "The agent failed: a broken bundle"/ },
  workload: {
    workload: `Workload.process({ command: ['/bin/sh', '-c', 'echo no database; exit 3'], port: 8080 })`,
    cause: /The last lines of its log:[\s\S]*no database/,
  },
};

const brokenApp = (name: string, { workload, code = '' }: Break): string => `
import { App, Duration, Stack, aws_ec2 as ec2, aws_iam as iam } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from '../lib/index.ts';

const stack = new Stack(new App(), '${name}');
const cluster = new SynktiCluster(stack, 'Web', {
  vpc: new ec2.Vpc(stack, 'Vpc', { natGateways: 1 }),
  clusterName: '${name}',
  capacity: { desired: 2 },
  failover: { bootTimeout: Duration.minutes(1) },
  workload: ${workload ?? "Workload.container({ image: 'public.ecr.aws/nginx/nginx:1.29', port: 80 })"},
});
${code}
`;

async function breakDeployments(user: User): Promise<void> {
  user.shell('mkdir broken && cp -r dist/lambda broken/');
  user.write('broken/agent.mjs', '// SYNKTI_CONTAINER_OWNER\nconsole.error("a broken bundle"); process.exit(1);');
  const deployments = Object.entries(BREAKS).map(async ([name, one]) => {
    // Each app has a folder without cdk.json, so that five builds do not write to dist/ at once.
    const folder = `break-${name}`;
    user.write(`${folder}/app.ts`, brokenApp(name, one));
    const command = `../node_modules/.bin/${DEPLOY} --app '../node_modules/.bin/tsx app.ts' ${one.flags ?? ''}`;
    return { name, ...one, ended: await user.start(command, join(user.folder, folder)).ended };
  });
  for (const { name, cause, ended } of await Promise.all(deployments)) {
    const quoted = /(The node i-\w+ reported|No node stayed).*/.exec(ended.output)?.[0];
    check(ended.code !== 0 && cause.test(ended.output), `the output names the broken ${name}: ${quoted}`, ended.output);
  }
}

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
  });
  clone(user);
  check(user.shell('npx cdk synth').includes('Custom::SynktiSlots'), 'synth works without a build');
  const [, emulator = ''] = documented('npm ci && npm run build');
  await user.during(emulator.replace(' --keep', ''), async () => {
    const commands = documented('aws --endpoint-url');
    for (const command of commands.slice(0, -1)) user.shell(command);
    if (process.argv[2] === 'broken') await breakDeployments(user);
    else deployExample(user, commands.at(-1) ?? '');
    const running = 'Name=instance-state-name,Values=pending,running';
    const left = user.shell(`aws ec2 describe-instances --filters ${running} --query 'length(Reservations)'`);
    check(left.trim() === '0', 'no node is left', left);
    check(!/synkti|web|bucket/i.test(user.shell('aws s3 ls')), 'no bucket of a cluster is left');
  });
});
