/**
 * An app for `synkti rehearse --boot`: two nodes with tasks, and with a service whose container comes from a registry.
 * test/integ/boot.ts passes the image, an image with AWS clients, and `containers` for a cluster whose tasks cannot be
 * processes. The tasks and a second service have roles. Two processes ask for the role of the node.
 */
import { join } from 'node:path';
import { App, Duration, aws_ec2 as ec2, aws_iam as iam, Size, Stack, aws_s3 as s3 } from 'aws-cdk-lib';
import { FileSource, SynktiCluster, Workload } from '../../../lib/index.ts';

const [image = 'public.ecr.aws/nginx/nginx:1.29', clients = image, only] = process.argv.slice(2);
const app = new App();
const stack = new Stack(app, 'Boot', { env: { region: 'us-east-1' } });
const vpc = new ec2.Vpc(stack, 'Vpc', { availabilityZones: ['us-east-1a', 'us-east-1b'], natGateways: 1 });
const cluster = new SynktiCluster(stack, 'Web', {
  vpc,
  clusterName: 'boot',
  capacity: { desired: 2 },
  workload: Workload.container({ image, port: 80, healthCheck: { path: '/' } }),
});

const reports = new s3.Bucket(stack, 'Reports', { bucketName: 'reports' });
function roleOf(roleName: string): iam.Role {
  const role = new iam.Role(stack, roleName, {
    roleName,
    assumedBy: new iam.ServicePrincipal('ecs-tasks.amazonaws.com'),
  });
  reports.grantPut(role, `${roleName}/*`);
  return role;
}
cluster.addWorkload(
  Workload.tasks({
    name: 'tasks',
    memory: Size.gibibytes(2),
    processes: only !== 'containers',
    role: roleOf('task'),
    inspection: true,
  }),
);
// This container is on the node's network, where a client that overlooks its role would find that of the node.
cluster.addWorkload(
  Workload.container({
    name: 'clients',
    image: clients,
    entryPoint: ['/bin/python3', '/probe.py', 'reports', 'service'],
    healthCheck: { command: ['CMD', '/bin/test', '-e', '/ready'] },
    role: roleOf('service'),
    needsInstanceMetadata: true,
    replicas: 1,
    stopTimeout: Duration.seconds(10),
  }),
);
const files = [
  { source: FileSource.asset(join(import.meta.dirname, '../../integ/node-role')), path: '/opt/node-role' },
];
const asking = { command: ['/usr/local/bin/synkti-node', '/opt/node-role/ask.mjs'], files };
if (only !== 'containers') {
  cluster.addWorkload(Workload.process({ ...asking, name: 'plain' }));
  const trusted = { name: 'trusted', needsInstanceMetadata: true };
  cluster.addWorkload(Workload.process({ command: asking.command, ...trusted }));
}
