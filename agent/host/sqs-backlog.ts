/**
 * Polls the length of the SQS queue by which the cluster scales (`Scaling.sqs`). usage.ts reports it to the controller.
 */
import type { Cloud } from '@synkti/aws/cloud';
import { pause } from '@synkti/aws/pause';
import { liveMembers } from '@synkti/core/gossip/gossip';
import { deciderAmong } from '@synkti/core/node/scaling/scaling';
import type { NodeState } from '@synkti/core/node/state';
import type { Log } from '../base/log.ts';

export interface BacklogOptions {
  readonly cloud: Pick<Cloud, 'countMessages'>;
  /** Returns the queue's URL, or null while this node does not need to poll it. */
  readonly queueUrl: () => string | null;
  readonly log: Log['write'];
  readonly shutdown: AbortSignal;
  readonly intervalMs?: number;
}

const INTERVAL_MS = 5_000;
const TIMEOUT_MS = 5_000;

/** Only the node that makes the scaling decisions polls the queue, so that the cost does not grow with the cluster. */
export function queueToWatch({ spec, gossip, identity }: NodeState): string | null {
  const queueUrl = spec.scaling?.sqs?.queueUrl;
  return queueUrl !== undefined && deciderAmong(liveMembers(gossip), spec)?.id === identity.id ? queueUrl : null;
}

/** Polls until shutdown. Returns a getter for the latest number of messages, which is null while it is unknown. */
export function watchBacklog(options: BacklogOptions): () => number | null {
  const { cloud, queueUrl, log, shutdown, intervalMs = INTERVAL_MS } = options;
  let messageCount: number | null = null;
  /** An error is only logged if the previous poll did not have the same one. */
  let lastErrorCode: string | null = null;

  async function poll(): Promise<void> {
    while (!shutdown.aborted) {
      const url = queueUrl();
      const response = url === null ? null : await cloud.countMessages(url, TIMEOUT_MS);
      messageCount = response?.ok ? response.value : null;
      const error = response?.ok === false ? response.error : null;
      if (error !== null && error.code !== lastErrorCode) {
        log('error', 'sqs-queue-not-read', { queueUrl: url, why: `${error.code}: ${error.message}` });
      }
      lastErrorCode = error?.code ?? null;
      await pause(intervalMs, shutdown);
    }
  }

  void poll();
  return () => messageCount;
}
