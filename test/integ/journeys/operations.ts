import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { GetSecretValueCommand, SecretsManagerClient } from '@aws-sdk/client-secrets-manager';
import { unzip } from '@synkti/aws/zip';
import { runDrills } from './drill.ts';
import { check, journey, type User } from './shell.ts';

const APP = `
import { Duration, App, Stack, aws_ec2 as ec2, aws_ecs as ecs, aws_secretsmanager as secretsmanager } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from 'synkti';

const app = new App();
const stack = new Stack(app, 'Shop', { env: { region: 'us-east-1' } });
const vpc = new ec2.Vpc(stack, 'Vpc');
const database = new secretsmanager.Secret(stack, 'Database', { secretName: 'shop/database' });
new SynktiCluster(stack, 'Web', {
  deployment: { bakeTime: Duration.minutes(0) },
  vpc,
  clusterName: 'web',
  capacity: { desired: 3 },
  workload: Workload.process({
    command: ['node', process.cwd() + '/server.mjs'],
    port: 8080,
    environment: { name: 'a-private-value' },
    healthCheck: { path: '/' },
    secrets: { PASSWORD: ecs.Secret.fromSecretsManager(database) },
  }),
});
`;

const SERVER = `
import { existsSync } from 'node:fs';
import { createServer } from 'node:http';

const { HOST, PORT, PASSWORD = '' } = process.env;
const broken = new URL('broken', import.meta.url);
const stop = () => { console.log('cannot find the table orders'); process.exit(1); };
if (existsSync(broken)) stop();
setInterval(() => existsSync(broken) && stop(), 500);
console.log('the password has', PASSWORD.length, 'characters');
const respond = ({ url }, response) => response.writeHead(url === '/broken' ? 500 : 200).end('hello');
const server = createServer({ keepAliveTimeout: 75_000 }, respond).listen(Number(PORT), HOST);
process.on('SIGTERM', () => { console.log('stopping'); server.close(() => process.exit(0)); server.closeIdleConnections(); });
`;

await journey(async (user) => {
  user.installWithCdk();
  user.write('app.ts', APP);
  user.write('server.mjs', SERVER);
  await user.during('synkti rehearse --app "npx tsx app.ts" --notice 20s --interrupt 2@1s', async (shown) => {
    await runDrills(user, shown);
    await operate(user);
  });
});

async function operate(user: User): Promise<void> {
  const password = await passwordOf(user);
  const output = user.shell('synkti logs 0 --workload --cluster web');
  check(
    /the password has 32 characters/.test(output),
    'the workload gets its secret, and logs shows its output',
    output,
  );

  // Not all processes of the machine: SSM returns at most 24,000 characters.
  const shown =
    user.shell('synkti exec 0 --cluster web -- pgrep -af server.mjs') + user.shell('synkti logs 0 --cluster web');
  check(shown.includes('server.mjs'), 'exec shows the process of the workload', shown);
  check(!shown.includes(password), 'ps and the agent log do not contain the secret');
  const refused = user.shell('synkti exec --cluster web -- uptime', { codes: [2] });
  check(/add --all to use every node/.test(refused), 'exec does not run on every node by accident', refused);

  const state = user.shell('synkti status --cluster web --json');
  const node = /"instanceId": "(i-[0-9a-f]+)"/.exec(state)?.[1];
  user.shell(`synkti drain ${node} --cluster web --yes`);
  const last = await user.repeat(`synkti logs ${node} --workload --cluster web`, /stopping/);
  check(/the password has 32 characters/.test(last), 'logs shows the output of a terminated node', last);

  user.write('broken', '');
  const status = await user.repeat('synkti status --cluster web', /restarts\s+main\s+again\s+and\s+again/);
  check(
    /synkti\s+logs\s+i-[0-9a-f]+\s+--workload/.test(status),
    'status reports the crash loop, and how to find its cause',
    status,
  );
  const cause = user.shell('synkti logs 1 --workload --cluster web');
  check(/cannot find the table orders/.test(cause), 'logs shows the cause', cause);

  const listed = user.shell('synkti doctor --archive report.zip --cluster web');
  check(
    /spec\.json[\s\S]*stack-events\.jsonl[\s\S]*agents\/[\s\S]*Nothing\s+was\s+sent/.test(listed) &&
      !listed.includes('Missing:'),
    'doctor lists what it archives',
    listed,
  );
  const archived = unzip(readFileSync(join(user.folder, 'report.zip')))
    .map(({ bytes }) => String(bytes))
    .join('\n');
  check(
    /"kind": "unhealthy"/.test(archived) && /exited with code 1.*"workload-exited"/.test(archived),
    'the archive shows the crash loop',
    archived,
  );
  const leaked = [password, 'table orders', 'server.mjs', 'a-private-value', '123456789012'].filter((one) =>
    archived.includes(one),
  );
  check(leaked.length === 0, 'the archive has no secret, output, command, variable, or account ID', leaked.join('\n'));
}

async function passwordOf({ environment }: User): Promise<string> {
  const client = new SecretsManagerClient({
    region: 'us-east-1',
    endpoint: environment.AWS_ENDPOINT_URL ?? '',
    credentials: {
      accessKeyId: environment.AWS_ACCESS_KEY_ID ?? '',
      secretAccessKey: environment.AWS_SECRET_ACCESS_KEY ?? '',
    },
  });
  const { SecretString = '' } = await client.send(new GetSecretValueCommand({ SecretId: 'shop/database' }));
  client.destroy();
  if (SecretString.length < 16) throw new Error('The secret of the stack is empty.');
  return SecretString;
}
