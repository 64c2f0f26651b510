import {
  CloudWatchLogsClient,
  CreateLogStreamCommand,
  type InputLogEvent,
  PutLogEventsCommand,
} from '@aws-sdk/client-cloudwatch-logs';
import type { CloudError } from '@synkti/core/cloud/calls';
import { within } from './calls.ts';
import { type ClientConfig, clientOptions } from './client.ts';

export type Logs = ReturnType<typeof createLogs>;

/** Writes to a log group in CloudWatch Logs. */
export function createLogs(config: ClientConfig, logGroupName: string) {
  const client = new CloudWatchLogsClient(clientOptions(config, 2));
  const created = new Set<string>();

  async function createStream(logStreamName: string, abortSignal: AbortSignal): Promise<void> {
    try {
      await client.send(new CreateLogStreamCommand({ logGroupName, logStreamName }), { abortSignal });
    } catch (error) {
      // The agent restarted.
      if (!(error instanceof Error && error.name === 'ResourceAlreadyExistsException')) throw error;
    }
    created.add(logStreamName);
  }

  return {
    /**
     * Creates the stream if it does not exist. Returns an error, or null.
     *
     * @param logEvents in the order of their time, at most 10,000 lines and 1 MB
     */
    async write(logStreamName: string, logEvents: InputLogEvent[], timeoutMs: number): Promise<CloudError | null> {
      const answer = await within(timeoutMs, async (abortSignal) => {
        if (!created.has(logStreamName)) await createStream(logStreamName, abortSignal);
        await client.send(new PutLogEventsCommand({ logGroupName, logStreamName, logEvents }), { abortSignal });
      });
      return answer.ok ? null : answer.error;
    },
    close: () => client.destroy(),
  };
}
