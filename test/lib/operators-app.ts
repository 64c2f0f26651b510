/** Two clusters, and a role for each grant of the first one. */
import { App, aws_ec2 as ec2, aws_iam as iam, Stack } from 'aws-cdk-lib';
import { SynktiCluster, Workload } from '../../lib/index.ts';

const stack = new Stack(new App(), 'Shop', { env: { region: 'us-east-1' } });
const vpc = new ec2.Vpc(stack, 'Vpc');
const workload = Workload.container({ image: 'nginx:1.29', port: 80, healthCheck: { path: '/' } });
const web = new SynktiCluster(stack, 'Web', { vpc, clusterName: 'web', capacity: { desired: 2 }, workload });
web.addWorkload(Workload.tasks());
new SynktiCluster(stack, 'Other', { vpc, clusterName: 'other', capacity: { desired: 1 }, workload: Workload.tasks() });

const role = (roleName: string): iam.Role =>
  new iam.Role(stack, roleName, { roleName, assumedBy: new iam.AccountRootPrincipal() });
web.grantManageSecrets(role('keeper'));
web.grantSubmit(role('submitter'));
web.grantRead(role('reader'));
web.grantOperate(role('operator'));
