/** A call for a queue or a secret goes to the Region of the resource. */
import { GetQueueAttributesCommand } from '@aws-sdk/client-sqs';
import { TASK_USER_AGENT } from '@synkti/core/spec/secrets';
import { expect, it, onTestFinished } from 'vitest';
import { clientPool } from '../client.ts';
import { createCloud } from '../cloud.ts';
import { createFallbackCloud } from '../fallback/cloud.ts';
import { regional } from '../regions.ts';
import { sqsClient } from '../sqs.ts';
import { startScriptedAws } from './scripted-aws.ts';

const credentials = async () => ({ accessKeyId: 'AKIDEXAMPLE', secretAccessKey: 'secret' });
const Attributes = { ApproximateNumberOfMessages: '3', ApproximateNumberOfMessagesNotVisible: '4' };
const body = JSON.stringify({ Attributes, SecretString: 'value', Parameter: { Value: 'value' } });

async function start() {
  const aws = await startScriptedAws(() => ({ body, headers: { 'content-type': 'application/x-amz-json-1.1' } }));
  const config = { region: 'eu-west-1', endpoint: aws.endpoint, credentials };
  const [node, fallback] = [createCloud(config), createFallbackCloud(config)];
  onTestFinished(async () => {
    node.close();
    fallback.close();
    await aws.close();
  });
  const regions = () => aws.calls.map(({ headers }) => headers.authorization?.split('/')[2]);
  return { node, fallback, regions, calls: aws.calls };
}

it.each([
  ['https://sqs.us-east-1.amazonaws.com/111122223333/jobs', 'us-east-1'],
  ['https://sqs-fips.us-gov-west-1.amazonaws.com/111122223333/jobs', 'us-gov-west-1'],
  ['https://ap-southeast-2.queue.amazonaws.com/111122223333/jobs', 'ap-southeast-2'],
  ['https://vpce-0a1b-2c3d.sqs.us-east-2.vpce.amazonaws.com/111122223333/jobs', 'us-east-2'],
  ['http://127.0.0.1:4566/111122223333/sqs.us-east-1.fifo', 'eu-west-1'],
])('nodes and functions ask for %s in %s', async (queueUrl, region) => {
  const { node, fallback, regions } = await start();
  expect(await node.countMessages(queueUrl, 60_000)).toEqual({ ok: true, value: 7 });
  expect(await fallback.call({ op: 'countMessages', queueUrl }, 60_000)).toEqual({ ok: true, value: 7 });
  expect(regions()).toEqual([region, region]);
});

it.each([
  ['arn:aws:secretsmanager:us-east-1:111122223333:secret:key-AbCdEf::AWSCURRENT:', 'us-east-1'],
  ['arn:aws-us-gov:ssm:us-gov-east-1:111122223333:parameter/key', 'us-gov-east-1'],
  ['arn:aws:secretsmanager:made-up:111122223333:secret:key', 'eu-west-1'],
  ['keyring', 'eu-west-1'],
])('a node reads %s in %s, and tells IAM if that is for a task', async (id, region) => {
  const { node, regions, calls } = await start();
  for (const reserved of [undefined, []]) {
    expect(await node.readSecret(id, 60_000, reserved)).toEqual({ ok: true, value: 'value' });
  }
  expect(regions()).toEqual([region, region]);
  expect(calls.map(({ headers }) => headers['user-agent']?.includes(TASK_USER_AGENT))).toEqual([false, true]);
});

it('the client of a Region addresses the endpoint of that Region', async () => {
  const { lazy, close } = clientPool();
  onTestFinished(close);
  const sqs = regional({ region: 'eu-west-1', credentials }, lazy, sqsClient);
  expect(sqs('us-east-1')).toBe(sqs('us-east-1'));
  // The request ends here, before it is sent.
  const intercept = () => async (call: { request: unknown }) => Promise.reject(call.request);
  sqs('us-east-1').middlewareStack.add(intercept, { step: 'build' });
  const sent = sqs('us-east-1').send(new GetQueueAttributesCommand({ QueueUrl: 'jobs' }));
  await expect(sent).rejects.toMatchObject({ hostname: 'sqs.us-east-1.amazonaws.com' });
});
