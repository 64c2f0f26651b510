/** Calls Lambda and Step Functions without their SDK clients, because Synkti needs only a few of their actions. */
import type { ClientConfig } from './client.ts';
import { serviceUrl } from './hosts.ts';
import { signedCall } from './signed-call.ts';

/** Sends a signed JSON request. Like the SDK, it throws an error whose name is the AWS error code. */
async function post(
  { region, credentials, endpoint }: ClientConfig,
  service: 'lambda' | 'states',
  path: string,
  headers: Readonly<Record<string, string>>,
  payload: object,
  signal: AbortSignal,
): Promise<null> {
  const serviceEndpoint = process.env[`AWS_ENDPOINT_URL_${service === 'lambda' ? 'LAMBDA' : 'SFN'}`];
  const base = endpoint ?? serviceEndpoint ?? process.env.AWS_ENDPOINT_URL ?? serviceUrl(service, region);
  if (credentials === undefined) throw new Error('The caller has no credentials');
  const body = JSON.stringify(payload);
  const response = await signedCall({ service, region, credentials, url: new URL(path, base), headers, body, signal });
  const text = await response.text();
  if (response.ok) return null;
  // JSON services return the code in the body.
  const code = response.headers.get('x-amzn-errortype') ?? /"__type" *: *"(?:[^"]*#)?(\w+)"/.exec(text)?.[1];
  const name = code?.split(':')[0] ?? `Http${response.status}`;
  throw Object.assign(new Error(text.slice(0, 300)), { name, $metadata: { httpStatusCode: response.status } });
}

/** Invokes a Lambda function without waiting for it. Lambda retries the function if it fails. */
export function startFunction(config: ClientConfig, name: string, payload: object, signal: AbortSignal): Promise<null> {
  const headers = { 'content-type': 'application/json', 'x-amz-invocation-type': 'Event' };
  const path = `/2015-03-31/functions/${encodeURIComponent(name)}/invocations`;
  return post(config, 'lambda', path, headers, payload, signal);
}

/**
 * Sends a task's result or heartbeat to the Step Functions state that waits for it. Returns false if that has ended.
 */
export async function tellState(
  config: ClientConfig,
  kind: 'Success' | 'Failure' | 'Heartbeat',
  payload: object,
  signal: AbortSignal,
): Promise<boolean> {
  const headers = { 'content-type': 'application/x-amz-json-1.0', 'x-amz-target': `AWSStepFunctions.SendTask${kind}` };
  try {
    await post(config, 'states', '/', headers, payload, signal);
    return true;
  } catch (error) {
    if (error instanceof Error && /^(TaskTimedOut|TaskDoesNotExist|InvalidToken)$/.test(error.name)) return false;
    throw error;
  }
}
