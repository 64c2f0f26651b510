/** An example app: a web service on six spot nodes behind a load balancer, in its own VPC. */
import { App, CfnOutput, aws_ec2 as ec2, Stack, Validations } from 'aws-cdk-lib';
import { AwsSolutionsChecks } from 'cdk-nag';
import { SynktiCluster, Workload } from '../lib/index.js';

const app = new App();
Validations.of(app).addPlugins(new AwsSolutionsChecks(app));

const region = process.env.CDK_DEFAULT_REGION ?? 'us-east-1';
const stack = new Stack(app, 'SynktiExample', { env: { region } });
// Without an account in `env`, CloudFormation selects two Availability Zones. Their letters differ between Regions.
const vpc = new ec2.Vpc(stack, 'Vpc', { maxAzs: 2, natGateways: 1 }); // The NAT gateway costs about $37 a month.
Validations.of(vpc).acknowledge({
  id: 'AwsSolutions-VPC7',
  reason: 'This is an example: flow logs would cost more than the rest of the VPC.',
});

const cluster = new SynktiCluster(stack, 'Web', {
  vpc,
  clusterName: 'web',
  capacity: { desired: 6 },
  workload: Workload.container({
    image: 'public.ecr.aws/nginx/nginx:1.29',
    port: 80,
    healthCheck: { path: '/' },
  }),
});

// The load balancer is internal, so the first command asks a node to send the request. Run the commands in the checkout.
const url = `http://${cluster.loadBalancer?.loadBalancerDnsName}`;
const target = `--cluster ${cluster.clusterName} --region ${region}`;
const outputs = {
  Step1Request: `npx tsx scripts/request.ts ${url} ${target}`,
  Step2Status: `node dist/synkti.mjs status ${target}`,
  Step3ReplaceANode: `node dist/synkti.mjs replace 0 ${target}`,
  Step4Delete: 'npx cdk destroy',
};
for (const [name, value] of Object.entries(outputs)) new CfnOutput(stack, name, { value });
