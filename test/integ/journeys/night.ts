import { DeleteParameterCommand, GetParameterCommand, PutParameterCommand, SSMClient } from '@aws-sdk/client-ssm';
import { check, journey, type User } from './shell.ts';

const APP = `
import { Duration, App, Stack, aws_ec2 as ec2 } from 'aws-cdk-lib';
import { Scaling, SynktiCluster, Workload } from 'synkti';

const stack = new Stack(new App(), 'Shop', { env: { region: 'us-east-1' } });
const server = \`if (process.env.RELEASE === 'bad') process.exit(1);
require('http').createServer((_, response) => response.end()).listen(process.env.PORT, process.env.HOST);
process.on('SIGTERM', () => process.exit(0));\`;
new SynktiCluster(stack, 'Web', {
  deployment: { bakeTime: Duration.minutes(0) },
  vpc: new ec2.Vpc(stack, 'Vpc'),
  clusterName: 'web',
  capacity: { min: 0, max: 2, schedule: [{ min: 2, start: '08:00', end: '18:00' }] },
  scaling: Scaling.cpu(60),
  monitoring: { alarms: true },
  workload: Workload.process({
    command: ['/usr/local/bin/synkti-node', '-e', server],
    environment: { RELEASE: 'good' },
    port: 8080,
    healthCheck: { path: '/' },
  }),
});
`;

const Name = '/synkti/web/spec';

await journey(async (user) => {
  user.installWithCdk();
  user.write('app.ts', APP);
  await user.during('synkti rehearse --app "npx tsx app.ts" --interrupt 1@1s', () => operate(user));
});

async function operate(user: User): Promise<void> {
  const { AWS_ENDPOINT_URL: endpoint, AWS_ACCESS_KEY_ID = '', AWS_SECRET_ACCESS_KEY = '' } = user.environment;
  if (endpoint === undefined) throw new Error('The rehearsal printed no endpoint.');
  const credentials = { accessKeyId: AWS_ACCESS_KEY_ID, secretAccessKey: AWS_SECRET_ACCESS_KEY };
  const ssm = new SSMClient({ endpoint, region: 'us-east-1', credentials });
  // A deployment that changes only the workload writes nothing but this parameter.
  const deploy = (Value: string): Promise<unknown> =>
    ssm.send(new PutParameterCommand({ Name, Value, Type: 'String', Overwrite: true, Tier: 'Intelligent-Tiering' }));
  const status = 'synkti status --cluster web --json';
  try {
    const good = (await ssm.send(new GetParameterCommand({ Name }))).Parameter?.Value ?? '';
    await user.repeat(`${status} | grep -A1 '"release"'`, /"state": "proven"/);

    user.shell('synkti scale 0 --for 1h --cluster web --yes');
    await user.repeat(status, /"nodes": \[\]/);
    // The new spec also ends the hour without nodes, so the morning follows at once.
    await deploy(good.replace('"RELEASE":"good"', '"RELEASE":"bad"'));
    await user.repeat(status, /"version-failed"/);
    const morning = await user.repeat('synkti status --cluster web', /2 of 2 slots serv/);
    check(/The new version has failed/.test(morning), 'the morning falls back to the version of the evening', morning);

    await ssm.send(new DeleteParameterCommand({ Name }));
    const missing = user.shell('synkti status', { codes: [1] });
    check(missing.includes(`${Name} is missing`), 'status names the missing parameter', missing);
    await deploy(good);
    user.shell('synkti scale 1 --for 1h --cluster web --yes');
    const followed = user.shell('synkti status --cluster web');
    check(/1 of 1 slot/.test(followed) && !/has failed/.test(followed), 'agents follow the restored spec', followed);
  } finally {
    ssm.destroy();
  }
}
