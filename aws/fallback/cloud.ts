import { CloudFormationClient, DeleteStackCommand, DescribeStacksCommand } from '@aws-sdk/client-cloudformation';
import { EventBridgeClient, PutEventsCommand } from '@aws-sdk/client-eventbridge';
import { HeadObjectCommand, type S3Client } from '@aws-sdk/client-s3';
import { ChangeMessageVisibilityCommand, GetQueueUrlCommand } from '@aws-sdk/client-sqs';
import {
  GetCommandInvocationCommand,
  GetParameterCommand,
  PutParameterCommand,
  SendCommandCommand,
} from '@aws-sdk/client-ssm';
import type { FallbackCalls } from '@synkti/core/cloud/fallback-calls';
import { sumOf } from '@synkti/core/sum';
import { countInOpenKey } from '@synkti/core/tasks/queue/arrays/arrays';
import { OPEN } from '@synkti/core/tasks/queue/keys';
import { wallMs } from '@synkti/core/time';
import { callerOf, type Handlers } from '../calls.ts';
import { type ClientConfig, clientOptions } from '../client.ts';
import { sharedCalls } from '../cloud.ts';
import { describeTargets } from '../describe.ts';
import { regional } from '../regions.ts';
import { hasImage } from '../registry.ts';
import { renewObject } from '../renew-object.ts';
import { deleteObjects, listPage, listSomeVersions, putText, readText } from '../s3.ts';
import { countMessages, sqsClient } from '../sqs.ts';
import { fallbackEc2Calls } from './ec2.ts';
import { findInstanceTypes } from './instance-types.ts';

/** The pattern of `cluster.onEvent` has the same source. */
const SOURCE = 'synkti';
/** How long SSM tries to reach a node, in seconds. The minimum is 30. */
const REACH_SECONDS = 60;
/** A node has one report, and sometimes a second one by the fallback functions. */
const FEW_REPORTS = 10;
/** The limit in bytes. A report has about 2,000. */
const MAX_REPORT = 65_536;

/** The calls that only one function makes, so that the bundles of the others need no client for them. */
export type OwnCalls = (config: ClientConfig) => Pick<Handlers<FallbackCalls>, 'createSpotRole'>;

/** Makes the AWS calls of the fallback functions. */
export function createFallbackCloud(config: ClientConfig, ownCalls?: OwnCalls) {
  const { calls, ec2, elbv2, s3, ssm, lazy, close } = sharedCalls(config);
  const eventbridge = lazy(() => new EventBridgeClient(clientOptions(config, 2)));
  const sqs = regional(config, lazy, sqsClient);
  const cloudformation = lazy(() => new CloudFormationClient(clientOptions(config, 2)));
  const call = callerOf<FallbackCalls>({
    ...calls,
    ...fallbackEc2Calls(ec2),
    ...fallbackS3Calls(s3),
    findInstanceTypes: ({ requirements }, options) => findInstanceTypes(ec2(), requirements, options),

    createSpotRole: () => Promise.reject(new Error('Only the lifecycle function creates roles.')),
    ...ownCalls?.(config),

    countMessages: ({ queueUrl }, options) => countMessages(sqs, queueUrl, options.abortSignal),

    hasImage({ image }, { abortSignal: signal }) {
      const isEmulated = Boolean(config.endpoint ?? process.env.AWS_ENDPOINT_URL);
      return hasImage(image, { credentials: () => ssm().config.credentials(), isEmulated, signal });
    },

    async findTargets({ targetGroupArn }, options) {
      const targets = await describeTargets(elbv2(), targetGroupArn, options);
      // The load balancer already removes draining targets.
      return targets
        .filter(({ state }) => state !== 'draining')
        .map(({ instanceId, port, state }) => ({
          instanceId,
          port,
          healthy: state === 'healthy',
          ...((state === 'unused' || state === 'unavailable') && { isUnchecked: true as const }),
        }));
    },

    async returnMessage({ queue: QueueName, receipt: ReceiptHandle, afterSeconds: VisibilityTimeout }, options) {
      const { QueueUrl } = await sqs().send(new GetQueueUrlCommand({ QueueName }), options);
      const input = { QueueUrl, ReceiptHandle, VisibilityTimeout };
      await sqs().send(new ChangeMessageVisibilityCommand(input), options);
      return null;
    },

    async deleteStack({ stackId: StackName }, options) {
      await cloudformation().send(new DeleteStackCommand({ StackName }), options);
      return null;
    },

    async readStackStatus({ stackId: StackName }, options) {
      const { Stacks = [] } = await cloudformation().send(new DescribeStacksCommand({ StackName }), options);
      return Stacks[0]?.StackStatus ?? 'DELETE_COMPLETE';
    },

    async readSpecParameter({ parameter: Name }, options) {
      const { Parameter } = await ssm().send(new GetParameterCommand({ Name, WithDecryption: true }), options);
      return {
        text: Parameter?.Value ?? '',
        version: Parameter?.Version ?? 0,
        changedMs: wallMs(Parameter?.LastModifiedDate?.getTime() ?? 0),
      };
    },

    async writeSpecParameter({ parameter, text }, options) {
      // Intelligent tiering accepts values that are too large for a standard parameter.
      const input = { Name: parameter, Value: text, Overwrite: true, Tier: 'Intelligent-Tiering' as const };
      await ssm().send(new PutParameterCommand(input), options);
      return null;
    },

    async sendDrain({ document, instanceId }, options) {
      const input = { DocumentName: document, InstanceIds: [instanceId], TimeoutSeconds: REACH_SECONDS };
      const command = new SendCommandCommand({ ...input, Comment: 'Synkti: drain the node' });
      const { Command } = await ssm().send(command, options);
      return Command?.CommandId ?? '';
    },

    async findDrain({ commandId: CommandId, instanceId: InstanceId }, options) {
      const { Status } = await ssm().send(new GetCommandInvocationCommand({ CommandId, InstanceId }), options);
      if (Status === 'Success') return 'done';
      return Status === 'Pending' || Status === 'InProgress' || Status === 'Delayed' ? 'pending' : 'failed';
    },

    async publish({ events }, options) {
      const entries = events.map(({ name, detail }) => ({
        Source: SOURCE,
        DetailType: name,
        Detail: JSON.stringify(detail),
      }));
      const { Entries = [] } = await eventbridge().send(new PutEventsCommand({ Entries: entries }), options);
      // EventBridge reports failed entries in a successful response.
      const failed = Entries.find(({ ErrorCode }) => ErrorCode !== undefined);
      if (failed !== undefined) throw Object.assign(new Error(failed.ErrorMessage), { code: failed.ErrorCode });
      return null;
    },
  });
  return { call, close };
}

/** S3 calls that only the fallback functions need. */
const fallbackS3Calls = (client: () => S3Client) =>
  ({
    async findReport({ bucket: Bucket, instanceId }, options) {
      const input = { Bucket, Prefix: `incidents/${instanceId}-`, MaxKeys: 1 };
      return (await listPage(client(), input, options)).objects.length > 0;
    },

    async readReport({ bucket: Bucket, instanceId }, options) {
      const Prefix = `incidents/${instanceId}-`;
      const { objects } = await listPage(client(), { Bucket, Prefix, MaxKeys: FEW_REPORTS }, options);
      const keys = objects.flatMap(({ key, bytes }) => (bytes > MAX_REPORT ? [] : key));
      // The node's own report comes first, because that of the fallback functions lacks the timings of the drain.
      const key = keys.find((one) => one !== `${Prefix}ended.json`) ?? keys[0];
      if (key === undefined) return null;
      return (await readText(client(), Bucket, key, MAX_REPORT, options))?.text ?? null;
    },

    async countOpenTasks({ bucket: Bucket }, options) {
      const { objects } = await listPage(client(), { Bucket, Prefix: OPEN }, options);
      return sumOf(objects, ({ key }) => countInOpenKey(key));
    },

    findVersions: ({ bucket }, options) => listSomeVersions(client(), bucket, options),

    deleteVersions({ bucket, versions }, options) {
      const objects = versions.map(({ key, versionId }) => ({ Key: key, VersionId: versionId }));
      return deleteObjects(client(), bucket, objects, options);
    },

    async createMarker({ bucket, key }, options) {
      await putText(client(), bucket, key, '{"by":"reconciler"}', null, options);
      return null;
    },

    async readMarker({ bucket: Bucket, key: Key }, options) {
      const { LastModified } = await client().send(new HeadObjectCommand({ Bucket, Key }), options);
      const ms = LastModified?.getTime() ?? Number.NaN;
      return Number.isFinite(ms) ? wallMs(ms) : null;
    },

    async findObjects({ bucket: Bucket, prefix: Prefix, after: StartAfter, limit: MaxKeys }, options) {
      const { objects, more } = await listPage(client(), { Bucket, Prefix, StartAfter, MaxKeys }, options);
      return { objects: objects.map(({ key, modifiedMs, bytes }) => ({ key, modifiedMs: modifiedMs, bytes })), more };
    },

    renewObject: ({ bucket, key }, options) => renewObject(client(), bucket, key, options),

    readObject: async ({ bucket, key, maxBytes }, options) =>
      (await readText(client(), bucket, key, maxBytes, options))?.text ?? null,
  }) satisfies Partial<Handlers<FallbackCalls>>;
