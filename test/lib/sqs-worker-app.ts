/** The app for test/integ/sqs-worker.ts. Its optional argument is the `stopTimeout` of the worker, in seconds. */
import { App, CfnOutput, Duration, aws_ec2 as ec2, Stack, aws_s3 as s3, aws_sqs as sqs } from 'aws-cdk-lib';
import { sqsWorker } from '../../examples/cdk/sqs-worker.ts';

const [seconds] = process.argv.slice(2);
const stack = new Stack(new App(), 'Orders', { env: { region: 'eu-west-1' } });
const vpc = new ec2.Vpc(stack, 'Vpc', { natGateways: 1 });
const queue = new sqs.Queue(stack, 'Queue', { visibilityTimeout: Duration.minutes(2) });
const results = new s3.Bucket(stack, 'Bucket');
new CfnOutput(stack, 'QueueUrl', { value: queue.queueUrl });
new CfnOutput(stack, 'Results', { value: results.bucketName });
const options = seconds === undefined ? {} : { stopTimeout: Duration.seconds(Number(seconds)) };
sqsWorker(stack, { vpc, queue, results, options });
