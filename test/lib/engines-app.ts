/** The app for test/integ/engines.ts. Its arguments are `dask` or `torchrun`, and optionally `plain`. */
import { App, CfnOutput, aws_ec2 as ec2, Stack, aws_s3 as s3 } from 'aws-cdk-lib';
import { dask } from '../../examples/cdk/dask.ts';
import { torchrun } from '../../examples/cdk/torchrun.ts';

const [engine, variant] = process.argv.slice(2);
const stack = new Stack(new App(), 'Engine', { env: { region: 'eu-west-1' } });
const vpc = new ec2.Vpc(stack, 'Vpc', { natGateways: 1 });
const options = variant === 'plain' ? { stopWhen: undefined, healthCheck: undefined } : {};
const props = { vpc, image: ec2.MachineImage.latestAmazonLinux2023(), options };
if (engine === 'dask') dask(stack, props);
else {
  const bucket = new s3.Bucket(stack, 'Checkpoints');
  new CfnOutput(stack, 'Bucket', { value: bucket.bucketName });
  torchrun(stack, { ...props, bucket });
}
