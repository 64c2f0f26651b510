import { createHash } from 'node:crypto';
import { z } from 'zod';
import type { Iam } from '../iam/iam.ts';
import { AwsError, unsupportedParameter } from '../wire/error.ts';
import { type JsonAction, jsonAction, jsonService } from '../wire/json-service.ts';
import type { Service, WireRequest } from '../wire/service.ts';
import { messageAttribute, type Received, systemAttributes } from './model.ts';
import { type Queue, type Queues, SUPPORTED_ATTRIBUTES } from './queues.ts';

const url = { QueueUrl: z.string().min(1).max(512) };
const sendInput = {
  MessageBody: z.string(),
  DelaySeconds: z.number().int().min(0).max(900).optional(),
  MessageAttributes: z.record(z.string(), messageAttribute).optional(),
};
const id = z.string().regex(/^[\w-]{1,80}$/);
const receipt = z.string().min(1).max(1024);

/** SQS over awsJson1_0, as current SDKs and version 2 of the AWS CLI use it. */
export const sqsService = (queues: Queues, iam: Iam): Service =>
  jsonService({
    name: 'sqs',
    targetPrefix: 'AmazonSQS',
    actions: { ...queueActions(queues, iam), ...messageActions(queues) },
    queryCodes: QUERY_CODES,
  });

function queueActions(queues: Queues, iam: Iam): Readonly<Record<string, JsonAction>> {
  /** An empty policy deletes the current one. */
  const withPolicy = (queue: Queue, { Policy }: Readonly<Record<string, string>>): Queue => {
    if (Policy !== undefined) iam.putResourcePolicy(queue.arn, Policy === '' ? null : Policy);
    return queue;
  };
  return {
    CreateQueue: jsonAction(
      {
        QueueName: z.string(),
        Attributes: z.record(z.string(), z.string()).default({}),
        tags: z.record(z.string(), z.string()).optional(),
      },
      ({ QueueName, Attributes, tags }) => {
        refuseUnknown(Attributes);
        return { QueueUrl: withPolicy(queues.create(QueueName, Attributes, tags), Attributes).url };
      },
    ),
    SetQueueAttributes: jsonAction(
      { ...url, Attributes: z.record(z.string(), z.string()) },
      ({ QueueUrl, Attributes }) => {
        refuseUnknown(Attributes);
        withPolicy(queues.setAttributes(queues.get(QueueUrl).name, Attributes), Attributes);
        return {};
      },
    ),
    GetQueueAttributes: jsonAction({ ...url, AttributeNames: z.array(z.string()).optional() }, (input) => {
      const queue = queues.get(input.QueueUrl);
      const all = attributesOf(queue, queues);
      const wanted = input.AttributeNames ?? [];
      const unknown = wanted.find((name) => name !== 'All' && !ATTRIBUTES.includes(name));
      if (unknown !== undefined)
        throw new AwsError('InvalidAttributeName', `Unknown Attribute ${unknown.slice(0, 80)}.`);
      const entries = Object.entries(all).filter(([name]) => wanted.includes('All') || wanted.includes(name));
      return { Attributes: Object.fromEntries(entries) };
    }),
    GetQueueUrl: jsonAction({ QueueName: z.string(), QueueOwnerAWSAccountId: z.string().optional() }, (input) => ({
      QueueUrl: queues.get(input.QueueName).url,
    })),
    ListQueues: jsonAction(
      {
        QueueNamePrefix: z.string().optional(),
        MaxResults: z.number().int().min(1).max(1_000).optional(),
        NextToken: z.string().optional(),
      },
      (input) => {
        const after = input.NextToken ?? '';
        const found = queues.list().filter(({ name }) => name.startsWith(input.QueueNamePrefix ?? '') && name > after);
        const page = found.slice(0, input.MaxResults ?? 1_000);
        return {
          QueueUrls: page.map((one) => one.url),
          NextToken: page.length < found.length ? page.at(-1)?.name : undefined,
        };
      },
    ),
    DeleteQueue: jsonAction(url, (input) => {
      const queue = queues.get(input.QueueUrl);
      queues.delete(queue.name);
      iam.putResourcePolicy(queue.arn, null);
      return {};
    }),
    PurgeQueue: jsonAction(url, (input) => {
      queues.purge(input.QueueUrl);
      return {};
    }),
  };
}

function messageActions(queues: Queues): Readonly<Record<string, JsonAction>> {
  const send = (queueUrl: string, entry: z.output<z.ZodObject<typeof sendInput>>) => ({
    MessageId: queues.send(queueUrl, entry.MessageBody, {
      delaySeconds: entry.DelaySeconds,
      attributes: entry.MessageAttributes,
    }),
    MD5OfMessageBody: md5(entry.MessageBody),
  });
  return {
    SendMessage: jsonAction({ ...url, ...sendInput }, (input) => send(input.QueueUrl, input)),
    SendMessageBatch: jsonAction(
      {
        ...url,
        Entries: z.array(z.strictObject({ Id: id, ...sendInput })),
      },
      (input) => {
        queues.get(input.QueueUrl);
        return batch('SendMessage', input.Entries, (entry) => send(input.QueueUrl, entry));
      },
    ),
    ReceiveMessage: jsonAction(
      {
        ...url,
        MaxNumberOfMessages: z.number().int().min(1).max(10).default(1),
        VisibilityTimeout: z.number().int().min(0).max(43_200).optional(),
        WaitTimeSeconds: z.number().int().min(0).max(20).optional(),
        AttributeNames: z.array(z.string()).optional(),
        MessageSystemAttributeNames: z.array(z.string()).optional(),
        MessageAttributeNames: z.array(z.string()).optional(),
        ReceiveRequestAttemptId: z.string().optional(),
      },
      async (input, request) => {
        const seconds = input.VisibilityTimeout ?? queues.get(input.QueueUrl).attributes.VisibilityTimeout;
        const messages = await queues.receive(input.QueueUrl, {
          max: input.MaxNumberOfMessages,
          waitMs: input.WaitTimeSeconds === undefined ? undefined : input.WaitTimeSeconds * 1000,
          visibilityMs: visibilityMs(seconds, queues, request),
        });
        const system = [...(input.AttributeNames ?? []), ...(input.MessageSystemAttributeNames ?? [])];
        const named = input.MessageAttributeNames ?? [];
        return messages.length === 0 ? {} : { Messages: messages.map((one) => messageOut(one, system, named)) };
      },
    ),
    DeleteMessage: jsonAction({ ...url, ReceiptHandle: receipt }, (input) => {
      queues.deleteMessage(input.QueueUrl, input.ReceiptHandle);
      return {};
    }),
    DeleteMessageBatch: jsonAction(
      {
        ...url,
        Entries: z.array(z.strictObject({ Id: id, ReceiptHandle: receipt })),
      },
      (input) => {
        queues.get(input.QueueUrl);
        return batch('DeleteMessage', input.Entries, (entry) => {
          queues.deleteMessage(input.QueueUrl, entry.ReceiptHandle);
          return {};
        });
      },
    ),
    ChangeMessageVisibility: jsonAction(
      { ...url, ReceiptHandle: receipt, VisibilityTimeout: z.number().int().min(0).max(43_200) },
      (input, request) => {
        queues.changeVisibility(
          input.QueueUrl,
          input.ReceiptHandle,
          visibilityMs(input.VisibilityTimeout, queues, request),
        );
        return {};
      },
    ),
  };
}

/** Runs each entry of a batch. @throws AwsError for an invalid batch */
function batch<T extends { readonly Id: string }>(
  kind: 'SendMessage' | 'DeleteMessage',
  entries: readonly T[],
  act: (entry: T) => object,
): object {
  if (entries.length === 0) {
    throw new AwsError('EmptyBatchRequest', `There should be at least one ${kind}BatchRequestEntry in the request.`);
  }
  if (entries.length > MAX_BATCH) {
    throw new AwsError(
      'TooManyEntriesInBatchRequest',
      `Maximum number of entries per request are ${MAX_BATCH}. You have sent ${entries.length}.`,
    );
  }
  const repeated = entries.find((one, at) => entries.findIndex(({ Id }) => Id === one.Id) < at);
  if (repeated !== undefined) throw new AwsError('BatchEntryIdsNotDistinct', `Id ${repeated.Id} repeated.`);
  const Successful: object[] = [];
  const Failed: object[] = [];
  for (const entry of entries) {
    try {
      Successful.push({ Id: entry.Id, ...act(entry) });
    } catch (error) {
      if (!(error instanceof AwsError)) throw error;
      Failed.push({ Id: entry.Id, SenderFault: true, Code: error.code, Message: error.message });
    }
  }
  return { Successful, ...(Failed.length === 0 ? {} : { Failed }) };
}

const MAX_BATCH = 10;

/** Error codes of SQS's former query protocol. Codes that are not listed are the same in both protocols. */
const QUERY_CODES: Readonly<Record<string, string>> = {
  QueueDoesNotExist: 'AWS.SimpleQueueService.NonExistentQueue',
  QueueNameExists: 'QueueAlreadyExists',
  ...Object.fromEntries(
    [
      'BatchEntryIdsNotDistinct',
      'EmptyBatchRequest',
      'InvalidBatchEntryId',
      'MessageNotInflight',
      'TooManyEntriesInBatchRequest',
    ].map((code) => [code, `AWS.SimpleQueueService.${code}`]),
  ),
};

const md5 = (text: string): string => createHash('md5').update(text).digest('hex');

/**
 * Only functions follow the time scale. The work of another program takes its real time, so a shorter timeout would deliver
 * its message again while it still works on it.
 */
const visibilityMs = (seconds: number, queues: Queues, { principal }: WireRequest): number =>
  seconds * (principal.kind === 'function' ? queues.secondMs : 1_000);

/** All attributes of SQS, including those of FIFO queues. */
const ATTRIBUTES =
  'Policy VisibilityTimeout MaximumMessageSize MessageRetentionPeriod ApproximateNumberOfMessages ApproximateNumberOfMessagesNotVisible CreatedTimestamp LastModifiedTimestamp QueueArn ApproximateNumberOfMessagesDelayed DelaySeconds ReceiveMessageWaitTimeSeconds RedrivePolicy FifoQueue ContentBasedDeduplication KmsMasterKeyId KmsDataKeyReusePeriodSeconds DeduplicationScope FifoThroughputLimit RedriveAllowPolicy SqsManagedSseEnabled'.split(
    ' ',
  );
/** Encryption and size settings have no effect. */
const WITHOUT_EFFECT = [
  'SqsManagedSseEnabled',
  'KmsMasterKeyId',
  'KmsDataKeyReusePeriodSeconds',
  'MaximumMessageSize',
  'RedriveAllowPolicy',
];

/** @throws AwsError */
function refuseUnknown(given: Readonly<Record<string, string>>): void {
  const known = ['Policy', ...SUPPORTED_ATTRIBUTES, ...WITHOUT_EFFECT];
  const name = Object.keys(given).find((one) => !known.includes(one));
  if (name === undefined) return;
  if (ATTRIBUTES.includes(name)) throw unsupportedParameter(`Attributes.${name}`);
  throw new AwsError('InvalidAttributeName', `Unknown Attribute ${name.slice(0, 80)}.`);
}

function attributesOf({ name, arn, createdMs, attributes }: Queue, queues: Queues): Record<string, string> {
  const { visible, inFlight, delayed } = queues.counts(name);
  const { RedrivePolicy, ...numbers } = attributes;
  const all = {
    QueueArn: arn,
    ApproximateNumberOfMessages: visible,
    ApproximateNumberOfMessagesNotVisible: inFlight,
    ApproximateNumberOfMessagesDelayed: delayed,
    CreatedTimestamp: Math.floor(createdMs / 1000),
    LastModifiedTimestamp: Math.floor(createdMs / 1000),
    ...numbers,
    ...(RedrivePolicy === null ? {} : { RedrivePolicy: JSON.stringify(RedrivePolicy) }),
  };
  return Object.fromEntries(Object.entries(all).map(([key, value]) => [key, String(value)]));
}

function messageOut(message: Received, system: readonly string[], named: readonly string[]): object {
  const attributes = Object.entries(systemAttributes(message)).filter(
    ([name]) => system.includes('All') || system.includes(name),
  );
  const own = Object.entries(message.attributes).filter(
    ([name]) => named.includes('All') || named.includes('.*') || named.includes(name),
  );
  return {
    MessageId: message.id,
    ReceiptHandle: message.receipt,
    Body: message.body,
    MD5OfBody: md5(message.body),
    ...(attributes.length === 0 ? {} : { Attributes: Object.fromEntries(attributes) }),
    ...(own.length === 0 ? {} : { MessageAttributes: Object.fromEntries(own) }),
  };
}
