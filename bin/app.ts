/** An example app: a web service on six spot nodes behind a load balancer, in its own VPC. */
import { App, CfnOutput, aws_ec2 as ec2, aws_logs as logs, RemovalPolicy, Stack, Validations } from 'aws-cdk-lib';
import { AwsSolutionsChecks } from 'cdk-nag';
import { SynktiCluster, Workload } from '../lib/index.ts';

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

const workloadLogGroup = new logs.LogGroup(stack, 'Logs', {
  retention: logs.RetentionDays.ONE_WEEK,
  removalPolicy: RemovalPolicy.DESTROY,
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
  // To get notified of an alarm, add `alarmTopic`.
  monitoring: { alarms: true, dashboard: true },
  workloadLogGroup,
});

// The load balancer is internal, so the first command asks a node to send the request. Run the commands in the checkout.
const url = `http://${cluster.loadBalancer?.loadBalancerDnsName}`;
const target = `--cluster ${cluster.clusterName} --region ${region}`;
const outputs = {
  Step1Request: `node scripts/request.ts ${url} ${target}`,
  Step2Status: `node dist/synkti.mjs status ${target}`,
  Step3ReplaceANode: `node dist/synkti.mjs replace 0 ${target}`,
  Step4Delete: 'npx cdk destroy',
  CloudWatchAlarms: `aws cloudwatch describe-alarms --alarm-name-prefix ${stack.stackName} --region ${region}`,
  CloudWatchDashboard: `https://${region}.console.aws.amazon.com/cloudwatch/home?region=${region}#dashboards`,
  CloudWatchLogs: `aws logs tail ${workloadLogGroup.logGroupName} --region ${region}`,
};
for (const [name, value] of Object.entries(outputs)) new CfnOutput(stack, name, { value });
