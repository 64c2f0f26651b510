/**
 * An app for `synkti rehearse --boot`: two nodes with tasks, and with a service whose container comes from a registry.
 * test/integ/boot.ts passes the image, and `containers` for a cluster whose tasks cannot be processes.
 */
import { App, aws_ec2 as ec2, Size, Stack } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from '../../../lib/index.js';

const [image = 'public.ecr.aws/nginx/nginx:1.29', only] = process.argv.slice(2);
const app = new App();
const stack = new Stack(app, 'Boot', { env: { region: 'us-east-1' } });
const vpc = new ec2.Vpc(stack, 'Vpc', { availabilityZones: ['us-east-1a', 'us-east-1b'], natGateways: 1 });
const cluster = new SynktiCluster(stack, 'Web', {
  vpc,
  clusterName: 'boot',
  capacity: { desired: 2 },
  workload: Workload.container({ image, port: 80, healthCheck: { path: '/' } }),
});
cluster.addWorkload(Workload.tasks({ name: 'tasks', memory: Size.gibibytes(2), processes: only !== 'containers' }));
