/** The health check of this app has a port of its own, so the nodes of a rehearsal cannot share an address. */
import { App, aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from '../../lib/index.ts';

const stack = new Stack(new App(), 'Shop');
new SynktiCluster(stack, 'Web', {
  vpc: new ec2.Vpc(stack, 'Vpc'),
  capacity: { desired: 2 },
  workload: Workload.container({ image: 'shop:1', port: 8080, healthCheck: { path: '/health', port: 9090 } }),
});
