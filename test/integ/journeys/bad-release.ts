import { check, journey, REHEARSED, type User } from './shell.ts';

const SERVER = `import { createServer } from 'node:http';

const { RELEASE, PORT } = process.env;
let requests = 0;
const server = createServer({ keepAliveTimeout: 75_000 }, ({ url }, response) => {
  const fails = RELEASE === 'errors' && url !== '/health' && requests++ % 3 === 0;
  response.writeHead(fails ? 500 : 200).end();
}).listen(PORT);
process.on('SIGTERM', () => server.close(() => process.exit(0)).closeIdleConnections());
// A rehearsal accepts a version after ten healthy seconds.
if (RELEASE === 'dies') setTimeout(() => { throw new Error('the pool has no connections left'); }, 45_000);
`;

const APP = `const { App, aws_ec2: ec2, Stack } = require('aws-cdk-lib');
const { FileSource, SynktiCluster, Workload } = require('synkti');

for (const release of ['first', 'sound', 'errors', 'dies']) {
  const app = new App({ outdir: release + '.out' });
  const stack = new Stack(app, 'Shop');
  new SynktiCluster(stack, 'Web', {
    vpc: new ec2.Vpc(stack, 'Vpc', { maxAzs: 2 }),
    capacity: { desired: 2 },
    workload: Workload.process({
      files: [{ source: FileSource.asset('server'), path: '/opt/server' }],
      command: ['/usr/local/bin/synkti-node', '/opt/server/server.mjs'],
      port: 8080,
      healthCheck: { path: '/health' },
      environment: { RELEASE: release },
    }),
  });
  app.synth();
}
`;

/** Returns the report on one line, because it wraps its sentences. */
const rehearse = (user: User, release: string, codes: readonly number[]): string =>
  user
    .shell(`synkti rehearse --app ${release}.out --upgrade-from first.out --interrupt 1@4s`, { codes })
    .replace(/\s+/g, ' ');

await journey(async (user) => {
  user.installWithCdk();
  user.write('server/server.mjs', SERVER);
  user.write('app.cjs', APP);
  user.shell('node app.cjs');
  const RESTORED = 'rolled back, 2 of 2 slots on the former version';

  const errors = rehearse(user, 'errors', [1]);
  check(
    /the deployment failed: .*too many server errors\. .*\d+% \(\d+ of \d+\) of the requests failed/.test(errors),
    'its share of errors fails the release',
    errors,
  );
  check(errors.includes(RESTORED), 'the former version serves again', errors);

  const dies = rehearse(user, 'dies', [1]);
  check(/the deployment failed: .*keeps failing on 2 nodes/.test(dies), 'a release that dies late fails', dies);
  check(dies.includes('the pool has no connections left'), 'the report has the last lines of its log', dies);
  check(dies.includes(RESTORED), 'the former version serves again', dies);

  const sound = rehearse(user, 'sound', REHEARSED.codes);
  check(sound.includes('This version has served on all nodes for 1m'), 'a sound release bakes', sound);
  check(sound.includes('PASS The current app replaces all nodes'), 'it stays, although a node is interrupted', sound);
});
