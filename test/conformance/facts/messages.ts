/** SQS, EventBridge, and Secrets Manager. */
import assert from 'node:assert/strict';
import {
  DeleteRuleCommand,
  ListRulesCommand,
  PutRuleCommand,
  PutTargetsCommand,
  RemoveTargetsCommand,
} from '@aws-sdk/client-eventbridge';
import { CreateSecretCommand, DeleteSecretCommand, GetSecretValueCommand } from '@aws-sdk/client-secrets-manager';
import { SignatureV4 } from '@smithy/signature-v4';
import { Sha256 } from '@synkti/aws/sha256';
import { type Context, type Fact, rejects, suite } from '../fact.ts';

interface Answer {
  readonly body: Readonly<Record<string, unknown>>;
  /** The error code for boto3, the AWS CLI, and older SDKs. */
  readonly queryError: string | null;
}

/** Calls SQS without its SDK client, because the client hides the header that this fact checks. */
async function sqs(context: Context, action: string, input: object): Promise<Answer> {
  const { target, clients } = context;
  const url = new URL(target.endpoint ?? `https://sqs.${target.region}.amazonaws.com`);
  const signer = new SignatureV4({
    service: 'sqs',
    region: target.region,
    credentials: clients.ssm.config.credentials,
    sha256: Sha256,
  });
  const body = JSON.stringify(input);
  const { headers } = await signer.sign({
    method: 'POST',
    protocol: url.protocol,
    hostname: url.hostname,
    ...(url.port === '' ? {} : { port: Number(url.port) }),
    path: '/',
    headers: {
      host: url.host,
      'content-type': 'application/x-amz-json-1.0',
      'x-amz-target': `AmazonSQS.${action}`,
      'x-amzn-query-mode': 'true',
    },
    body,
  });
  const response = await fetch(url, { method: 'POST', headers, body });
  const queryError = response.headers.get('x-amzn-query-error')?.split(';')[0] ?? null;
  const text = await response.text();
  return { body: text === '' ? {} : JSON.parse(text), queryError };
}

async function queueOf(
  context: Context,
  more: object = {},
): Promise<{ readonly QueueName: string; readonly QueueUrl: unknown }> {
  const QueueName = context.name();
  const tags = Object.fromEntries(context.tags.map(({ Key, Value }) => [Key, Value]));
  const { body } = await sqs(context, 'CreateQueue', { QueueName, tags, ...more });
  context.onEnd(() => sqs(context, 'DeleteQueue', { QueueUrl: body.QueueUrl }));
  return { QueueName, QueueUrl: body.QueueUrl };
}

const errorOf = ({ body, queryError }: Answer): unknown[] => [queryError, body.message ?? body.Message];

export const MESSAGES: readonly Fact[] = [
  {
    name: 'sqs: a missing queue is NonExistentQueue for boto3 and the AWS CLI',
    source: suite('sqs/check_cli_sqs_nonexistent_queue_error.py'),
    run: async (context) => {
      const { queryError } = await sqs(context, 'GetQueueUrl', { QueueName: context.name() });
      assert.equal(queryError, 'AWS.SimpleQueueService.NonExistentQueue');
    },
  },
  {
    name: 'sqs: empty, long, and ambiguous batches have different errors',
    source: suite('sqs/check_batch_request_validation_rejected.py'),
    run: async (context) => {
      const { QueueUrl } = await queueOf(context);
      const send = async (ids: readonly string[]) =>
        errorOf(
          await sqs(context, 'SendMessageBatch', { QueueUrl, Entries: ids.map((Id) => ({ Id, MessageBody: 'x' })) }),
        );
      const named = (code: string): string => `AWS.SimpleQueueService.${code}`;
      assert.deepEqual(await send([]), [
        named('EmptyBatchRequest'),
        'There should be at least one SendMessageBatchRequestEntry in the request.',
      ]);
      assert.deepEqual(await send([...'abcdefghijk']), [
        named('TooManyEntriesInBatchRequest'),
        'Maximum number of entries per request are 10. You have sent 11.',
      ]);
      assert.deepEqual(await send(['same', 'same']), [named('BatchEntryIdsNotDistinct'), 'Id same repeated.']);
    },
  },
  {
    name: 'sqs: CreateQueue returns the existing queue if all attributes match, and fails if one differs',
    source: suite('sqs/check_create_queue_name_conflict_different_attributes_rejected.py'),
    run: async (context) => {
      const { QueueName, QueueUrl } = await queueOf(context, { Attributes: { VisibilityTimeout: '30' } });
      const again = (VisibilityTimeout: string) =>
        sqs(context, 'CreateQueue', { QueueName, Attributes: { VisibilityTimeout } });
      assert.deepEqual(errorOf(await again('60')), [
        'QueueAlreadyExists',
        'A queue already exists with the same name and a different value for attribute VisibilityTimeout',
      ]);
      assert.equal((await again('30')).body.QueueUrl, QueueUrl);
    },
  },
  {
    name: 'sqs: an unknown receipt handle is invalid',
    source: suite('sqs/check_delete_message_invalid_receipt_handle_rejected.py'),
    run: async (context) => {
      const { QueueUrl } = await queueOf(context);
      assert.deepEqual(errorOf(await sqs(context, 'DeleteMessage', { QueueUrl, ReceiptHandle: 'made-up' })), [
        'ReceiptHandleIsInvalid',
        'The input receipt handle is invalid.',
      ]);
    },
  },
  {
    name: 'events: a pattern has at most 2,048 characters with its white space, and a failed change keeps the old one',
    source: suite(
      'events/check_event_pattern_over_2048_characters_rejected_counting_whitespace_and_the_rule_keeps_its_pattern.py',
    ),
    run: async (context) => {
      const { events } = context.clients;
      const Name = context.name();
      const pattern = (length: number): string => '{"source": ["synkti"]}'.padEnd(length, ' ');
      const put = (EventPattern: string, more: object = {}) =>
        events.send(new PutRuleCommand({ Name, EventPattern, State: 'DISABLED', ...more }));
      await put(pattern(2_048), { Tags: context.tags });
      context.onEnd(() => events.send(new DeleteRuleCommand({ Name })));
      await rejects(
        put(pattern(2_049)),
        'InvalidEventPatternException',
        `Parameter EventPattern for rule ${Name} exceeds limit of 2048.`,
      );
      const { Rules } = await events.send(new ListRulesCommand({ NamePrefix: Name }));
      assert.equal(Rules?.[0]?.EventPattern?.trim(), pattern(0));
    },
  },
  {
    name: 'events: a missing rule can be deleted, a rule with targets cannot',
    source: suite(
      'events/check_delete_nonexistent_rule_is_idempotent.py, check_delete_rule_with_targets_requires_force.py',
    ),
    run: async (context) => {
      const { events } = context.clients;
      const Name = context.name();
      await events.send(new DeleteRuleCommand({ Name }));
      const EventPattern = '{"source":["synkti"]}';
      await events.send(new PutRuleCommand({ Name, EventPattern, State: 'DISABLED', Tags: context.tags }));
      context.onEnd(() => events.send(new DeleteRuleCommand({ Name })));
      const { body } = await sqs(context, 'GetQueueAttributes', {
        QueueUrl: (await queueOf(context)).QueueUrl,
        AttributeNames: ['QueueArn'],
      });
      const Arn = (body.Attributes as { QueueArn: string }).QueueArn;
      await events.send(new PutTargetsCommand({ Rule: Name, Targets: [{ Id: 'queue', Arn }] }));
      context.onEnd(() => events.send(new RemoveTargetsCommand({ Rule: Name, Ids: ['queue'] })));
      await rejects(events.send(new DeleteRuleCommand({ Name })), 'ValidationException');
    },
  },
  {
    name: 'secretsmanager: a forced deletion of a missing secret succeeds, and creates nothing',
    source: suite('secretsmanager/check_force_delete_of_a_missing_secret_succeeds_and_creates_nothing.py'),
    run: async (context) => {
      const { secrets } = context.clients;
      const SecretId = context.name();
      for (const _ of [1, 2]) {
        const { Name, ARN } = await secrets.send(
          new DeleteSecretCommand({ SecretId, ForceDeleteWithoutRecovery: true }),
        );
        assert.equal(Name, SecretId);
        assert.match(ARN ?? '', new RegExp(`:secret:${SecretId}-[A-Za-z0-9]{6}$`));
      }
      const missing = "Secrets Manager can't find the specified secret.";
      await rejects(secrets.send(new DeleteSecretCommand({ SecretId })), 'ResourceNotFoundException', missing);
      await rejects(secrets.send(new GetSecretValueCommand({ SecretId })), 'ResourceNotFoundException', missing);
    },
  },
  {
    name: 'secretsmanager: the name of a secret that is scheduled for deletion cannot be reused',
    source: suite('secretsmanager/check_create_secret_name_scheduled_for_deletion_fails.py'),
    run: async (context) => {
      const { secrets } = context.clients;
      const Name = context.name();
      const create = () => secrets.send(new CreateSecretCommand({ Name, SecretString: 'x', Tags: context.tags }));
      await create();
      context.onEnd(() => secrets.send(new DeleteSecretCommand({ SecretId: Name, ForceDeleteWithoutRecovery: true })));
      await secrets.send(new DeleteSecretCommand({ SecretId: Name, RecoveryWindowInDays: 7 }));
      await rejects(create(), 'InvalidRequestException');
    },
  },
];
