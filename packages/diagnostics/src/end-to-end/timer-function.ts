/**
 * The Lambda function that deletes a run of the end-to-end test after its deadline, if the command has not done so. A schedule
 * calls it each minute, and its last act is to delete its own stack. It also logs the events of the run's clusters.
 */
import { CloudFormationClient } from '@aws-sdk/client-cloudformation';
import { EC2Client } from '@aws-sdk/client-ec2';
import { S3Client } from '@aws-sdk/client-s3';
import { SSMClient } from '@aws-sdk/client-ssm';
import { startDeletion } from '@synkti/client/stacks';
import { PARTS, stackOf } from './names.ts';
import { findLeftovers, sweep } from './sweep.ts';

const { RUN: run = '', DEADLINE: deadline = '', AWS_ENDPOINT_URL: endpoint } = process.env;
const clients = {
  cloudformation: new CloudFormationClient({}),
  ec2: new EC2Client({}),
  s3: new S3Client({ forcePathStyle: endpoint !== undefined }),
  ssm: new SSMClient({}),
};

const log = (entry: object): void => void process.stdout.write(`${JSON.stringify(entry)}\n`);

export async function handler(event: { readonly source?: string; readonly 'detail-type'?: string }): Promise<void> {
  if (event.source === 'synkti') return log({ timer: 'received', name: event['detail-type'], event });
  if (Date.now() < Date.parse(deadline)) {
    const problems = (await findLeftovers(clients, run, 'job')).filter(({ kind }) => kind === 'unknown');
    return log(problems.length === 0 ? { timer: 'armed' } : { timer: 'blind', problems });
  }
  const left = await sweep(clients, run, PARTS);
  log({ timer: 'swept', left });
  // CloudFormation deletes the stack with the role of the CDK bootstrap, so the end of this function's role does no harm.
  if (left.length === 0) await startDeletion(clients.cloudformation, stackOf(run, 'timer'));
}
