import { GetQueueAttributesCommand, SQSClient } from '@aws-sdk/client-sqs';
import { sumOf } from '@synkti/core/sum';
import { type ClientConfig, clientOptions } from './client.ts';
import type { RegionalClient } from './regions.ts';

/** Delayed messages do not count, because no worker can receive them yet. */
const COUNTS = ['ApproximateNumberOfMessages', 'ApproximateNumberOfMessagesNotVisible'] as const;

/** The hosts of queues: `sqs.REGION`, also with FIPS or behind a VPC endpoint, and the legacy `REGION.queue`. */
const REGION_IN_URL = /^https?:\/\/(?:[^/]*\.)?(?:sqs(?:-fips)?\.([a-z-]+-\d+)|([a-z-]+-\d+)\.queue)\./;

export const sqsClient = (config: ClientConfig): SQSClient =>
  new SQSClient({ ...clientOptions(config, 2), useQueueUrlAsEndpoint: false });

/** Returns the number of messages that wait in a queue, or that a worker has received and not yet deleted. */
export async function countMessages(
  sqs: RegionalClient<SQSClient>,
  queueUrl: string,
  abortSignal?: AbortSignal,
): Promise<number> {
  const [, region, legacyRegion] = REGION_IN_URL.exec(queueUrl) ?? [];
  const client = sqs(region ?? legacyRegion);
  const command = new GetQueueAttributesCommand({ QueueUrl: queueUrl, AttributeNames: [...COUNTS] });
  const { Attributes = {} } = await client.send(command, abortSignal === undefined ? {} : { abortSignal });
  const count = sumOf(COUNTS, (name) => Number(Attributes[name]));
  // An unknown number must not count as an empty queue.
  if (!Number.isFinite(count)) throw new Error('The response of SQS has no number of messages');
  return count;
}
