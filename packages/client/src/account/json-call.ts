/** Calls a service with a JSON protocol by a signed request, because one or two calls do not justify another SDK client. */

import { rememberCall } from '@synkti/aws/failed-call';
import { signedCall } from '@synkti/aws/signed-call';
import { jsonIn } from '@synkti/core/text/json';
import { z } from 'zod';
import type { Session } from './session.ts';

export interface JsonService {
  /** The name in signatures and in IAM actions. */
  readonly name: string;
  readonly region: string;
  /** The session's own endpoint replaces this address. */
  readonly url: string;
  readonly jsonVersion: '1.0' | '1.1';
  readonly targetPrefix: string;
  readonly timeoutMs: number;
}

const failure = z.object({ __type: z.string(), message: z.string().default('') });

/** Sends one request. It throws a failure in the form of the SDK's errors. */
export async function callJson(session: Session, to: JsonService, action: string, input: object): Promise<unknown> {
  try {
    const response = await signedCall({
      service: to.name,
      region: to.region,
      credentials: (await session.client('sts')).config.credentials,
      url: new URL(session.endpoint ?? to.url),
      headers: {
        'content-type': `application/x-amz-json-${to.jsonVersion}`,
        'x-amz-target': `${to.targetPrefix}.${action}`,
      },
      body: JSON.stringify(input),
      signal: AbortSignal.timeout(to.timeoutMs),
    });
    const answer = jsonIn(await response.text());
    if (response.ok) return answer;
    const { __type: type = `Http${response.status}`, message = '' } = failure.safeParse(answer).data ?? {};
    const name = type.replace(/.*#/, '');
    throw Object.assign(new Error(message), { name, $metadata: { httpStatusCode: response.status } });
  } catch (error) {
    rememberCall(error, { service: to.name, action, input });
    throw error;
  }
}
