import { afterAll, beforeAll, expect, test } from 'vitest';
import { startWorld, type World } from '../lambda/world.ts';
import { signedFetch } from '../sign.ts';

/** Tests SQS with the protocol of SDKs (awsJson1_0). */
let world: World;

beforeAll(async () => {
  world = await startWorld({ timeScale: 0.05 });
});

afterAll(() => world.stop());

async function call(action: string, input: object): Promise<{ status: number; body: Record<string, unknown> }> {
  const answer = await signedFetch({
    url: world.cloud.endpoint,
    service: 'sqs',
    keys: world.cloud.userKeys,
    headers: {
      'x-amz-target': `AmazonSQS.${action}`,
      'content-type': 'application/x-amz-json-1.0',
    },
    body: JSON.stringify(input),
  });
  return { status: answer.status, body: (await answer.json()) as Record<string, unknown> };
}

test('sends, receives, hides, and deletes a message', async () => {
  const { body } = await call('CreateQueue', { QueueName: 'q', Attributes: { VisibilityTimeout: '1' } });
  const { QueueUrl } = body;
  expect(QueueUrl).toBe(`${world.cloud.endpoint}/123456789012/q`);
  expect((await call('GetQueueUrl', { QueueName: 'q' })).body).toEqual({ QueueUrl });
  const sent = await call('SendMessage', {
    QueueUrl,
    MessageBody: 'hello',
    MessageAttributes: { kind: { DataType: 'String', StringValue: 'x' } },
  });
  // The value of Python's hashlib.md5(b'hello'). The SDK checks it.
  expect(sent.body.MD5OfMessageBody).toBe('5d41402abc4b2a76b9719d911017c592');
  const receive = async () => {
    const answer = await call('ReceiveMessage', {
      QueueUrl,
      MaxNumberOfMessages: 10,
      WaitTimeSeconds: 5,
      MessageSystemAttributeNames: ['ApproximateReceiveCount'],
      MessageAttributeNames: ['All'],
    });
    return answer.body.Messages as Record<string, unknown>[];
  };
  const [first] = await receive();
  expect(first).toMatchObject({
    Body: 'hello',
    Attributes: { ApproximateReceiveCount: '1' },
    MessageAttributes: { kind: { StringValue: 'x' } },
  });
  // Wait until it is visible again.
  const [again] = await receive();
  expect(again).toMatchObject({ MessageId: first?.MessageId, Attributes: { ApproximateReceiveCount: '2' } });
  const ReceiptHandle = again?.ReceiptHandle;
  expect((await call('ChangeMessageVisibility', { QueueUrl, ReceiptHandle, VisibilityTimeout: 0 })).status).toBe(200);
  const [last] = await receive();
  const Entries = [
    { Id: 'a', ReceiptHandle: last?.ReceiptHandle },
    { Id: 'b', ReceiptHandle: 'rubbish' },
  ];
  expect((await call('DeleteMessageBatch', { QueueUrl, Entries })).body).toMatchObject({
    Successful: [{ Id: 'a' }],
    Failed: [{ Id: 'b', Code: 'ReceiptHandleIsInvalid' }],
  });
  const { Attributes } = (await call('GetQueueAttributes', { QueueUrl, AttributeNames: ['All'] })).body;
  expect(Attributes).toMatchObject({ ApproximateNumberOfMessages: '0', ApproximateNumberOfMessagesNotVisible: '0' });
});

test('keeps the real visibility timeout for a worker, whose work the time scale does not shorten', async () => {
  const { QueueUrl } = (await call('CreateQueue', { QueueName: 'w', Attributes: { VisibilityTimeout: '15' } })).body;
  await call('SendMessage', { QueueUrl, MessageBody: 'slow' });
  expect((await call('ReceiveMessage', { QueueUrl })).body.Messages).toHaveLength(1);
  // At the time scale, the message would be back after 0.75 s.
  expect((await call('ReceiveMessage', { QueueUrl, WaitTimeSeconds: 1 })).body).toEqual({});
});

test('rejects invalid input', async () => {
  const queue = { QueueUrl: `${world.cloud.endpoint}/123456789012/none` };
  expect((await call('SendMessage', { ...queue, MessageBody: 'x' })).body.__type).toBe('QueueDoesNotExist');
  expect((await call('CreateQueue', { QueueName: 'q.fifo' })).body.__type).toBe('NotSupportedByEmulator');
  expect((await call('CreateQueue', { QueueName: 'r', Attributes: { Nothing: '1' } })).body.__type).toBe(
    'InvalidAttributeName',
  );
  expect((await call('CreateQueue', { QueueName: 'r', Attributes: { DelaySeconds: '901' } })).body.__type).toBe(
    'InvalidAttributeValue',
  );
  expect((await call('StartMessageMoveTask', {})).body.__type).toBe('UnknownOperationException');
});
