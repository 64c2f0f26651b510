/** Turns a fragment of the manual into a program, so that the compiler finds an option that is misspelled or gone. */

const SURROUNDINGS = `
import * as cdk from 'aws-cdk-lib';
import {
  Annotations, Duration, Size, Stack, aws_ec2 as ec2, aws_ecs as ecs, aws_ecr as ecr, aws_elasticloadbalancingv2 as elbv2,
  aws_events_targets as targets, aws_iam as iam, aws_kms as kms, aws_logs as logs, aws_s3 as s3,
  aws_secretsmanager as secretsmanager, aws_sqs as sqs, aws_stepfunctions as sfn,
  aws_certificatemanager as acm, aws_route53 as route53, aws_route53_targets as route53Targets,
} from 'aws-cdk-lib';
import * as synkti from 'synkti';
import {
  AnswerRelay, FileSource, LoadBalancing, ModelWeights, Scaling, StopWhen, SynktiCluster, SynktiSubmitTask, Workload,
} from 'synkti';

declare const app: cdk.App, stack: Stack, vpc: ec2.Vpc, cluster: SynktiCluster, workload: Workload, image: string;
declare const role: iam.IRole, queue: sqs.IQueue, topic: cdk.aws_sns.ITopic, database: cdk.aws_rds.DatabaseInstance;
declare const certificate: acm.ICertificate, zone: route53.IHostedZone, workloadLogGroup: logs.ILogGroup;
type Options = Partial<synkti.SynktiClusterProps> | Partial<synkti.ContainerOptions> | Partial<synkti.ProcessOptions> | Partial<synkti.VllmOptions>;
`;

/** A fragment is either statements, or options of the cluster or of its workload, such as `capacity: { desired: 4 },`. */
export function programOf(fragment: string): string {
  // The surroundings declare these values, and a function cannot.
  const code = fragment.replace(/^declare .*\n/gm, '');
  const body = /^\w+: /.test(code) ? `const options: Options = {\n${code}};` : code;
  return `${SURROUNDINGS}\nfunction fragment(this: Stack) {\n${body}\n}\n`;
}
