/** Delivers the response for a custom resource to CloudFormation, which expects it at a presigned S3 URL. */
import { setTimeout as sleep } from 'node:timers/promises';
import { fetchFrom } from '@synkti/aws/signed-call';
import { SECOND_MS } from '@synkti/core/units';

const MAX_ATTEMPTS = 4;
const TIMEOUT_MS = 10 * SECOND_MS;
const FIRST_BACKOFF_MS = 500;

/**
 * Uploads the response. It retries with backoff, because a stack that gets no response is blocked for an hour.
 * @throws Error from the last attempt if all of them fail
 */
export async function putResponse(url: string, body: string): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await putOnce(new URL(url), body);
    } catch (error) {
      if (attempt === MAX_ATTEMPTS) throw error;
      await sleep(FIRST_BACKOFF_MS * 2 ** (attempt - 1));
    }
  }
}

async function putOnce(url: URL, body: string): Promise<void> {
  // The URL was signed for an empty content type.
  const headers = { 'content-type': '' };
  const { ok, status } = await fetchFrom(url, {
    method: 'PUT',
    headers,
    body,
    signal: AbortSignal.timeout(TIMEOUT_MS),
  });
  if (!ok) throw new Error(`S3 rejected the response for CloudFormation with status ${status}`);
}
