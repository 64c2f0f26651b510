/**
 * An app without a port. After SIGTERM, one worker exits, and another one never does if `STUBBORN` is set.
 * `BELOW_SHELLS` adds workers that end in other ways.
 */
import { App, CfnOutput, aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from '../../lib/index.ts';

const worker = (name, onSignal) =>
  Workload.process({
    name,
    command: [process.execPath, '-e', `process.on('SIGTERM', () => { ${onSignal} }); setInterval(() => {}, 1000)`],
  });

const stack = new Stack(new App(), 'Workers', { env: { region: 'eu-west-1' } });
const cluster = new SynktiCluster(stack, 'Cluster', {
  vpc: new ec2.Vpc(stack, 'Vpc', { maxAzs: 2, natGateways: 1 }),
  capacity: { desired: 2 },
  workload: worker('polite', 'setTimeout(process.exit, 200)'),
});
if (process.env.STUBBORN !== undefined) cluster.addWorkload(worker('stubborn', ''));
if (process.env.BELOW_SHELLS !== undefined) {
  const belowShell = (name, code) => {
    const command = ['sh', '-c', 'node -e "$0"; echo next', `${code}; setInterval(() => {}, 1000)`];
    cluster.addWorkload(Workload.process({ name, command }));
  };
  belowShell('careless', '');
  belowShell('crashing', "process.on('SIGTERM', () => process.exit(3))");
  belowShell('unclear', "process.on('SIGTERM', () => process.exit(143))");
}
new CfnOutput(stack, 'Greeting', { value: 'hello' });
