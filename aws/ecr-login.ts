/** Gets the login with which Docker pulls from the private registries of ECR in a Region. */
import { failure, type Result, success } from '@synkti/core/result';
import { messageOf } from '@synkti/core/text/error-message';
import { jsonIn } from '@synkti/core/text/json';
import { SECOND_MS } from '@synkti/core/units';
import type { Credentials } from './client.ts';
import { serviceUrl } from './hosts.ts';
import { signedCall } from './signed-call.ts';

const TIMEOUT_MS = 10 * SECOND_MS;
const HEADERS = {
  'content-type': 'application/x-amz-json-1.1',
  'x-amz-target': 'AmazonEC2ContainerRegistry_V20150921.GetAuthorizationToken',
};

interface Answer {
  readonly __type?: string;
  /** The token is `AWS:<password>` in Base64. */
  readonly authorizationData?: readonly { readonly authorizationToken?: string }[];
}

/** @param url the address of ECR's API */
export async function readEcrLogin(
  region: string,
  credentials: () => Promise<Credentials>,
  url = new URL(serviceUrl('api.ecr', region)),
): Promise<Result<{ readonly username: string; readonly password: string }>> {
  const refusal = (cause: string) => failure(`ecr:GetAuthorizationToken fails with ${cause}`);
  try {
    const signal = AbortSignal.timeout(TIMEOUT_MS);
    const response = await signedCall({
      service: 'ecr',
      region,
      credentials,
      url,
      headers: HEADERS,
      body: '{}',
      signal,
    });
    const answer = (jsonIn(await response.text()) ?? {}) as Answer;
    const token = Buffer.from(answer.authorizationData?.[0]?.authorizationToken ?? '', 'base64').toString();
    const [, username, password] = /^([^:]+):(.+)$/.exec(token) ?? [];
    if (username === undefined || password === undefined) return refusal(answer.__type ?? `status ${response.status}`);
    return success({ username, password });
  } catch (error) {
    return refusal(messageOf(error));
  }
}
