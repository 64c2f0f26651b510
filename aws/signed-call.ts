/**
 * Calls an AWS API with a request that the SDK's signer has signed. Each service that is called this way has only a few
 * calls, and its SDK client would add a package to the build, and its schemas to the bundles that nodes and functions load.
 */
import { SignatureV4 } from '@smithy/signature-v4';
import type { Credentials } from './client.ts';
import { fetchWithProxy, type PlainRequest } from './proxy.ts';
import { Sha256 } from './sha256.ts';

interface SignedCall {
  readonly service: string;
  readonly region: string;
  readonly credentials: () => Promise<Credentials>;
  readonly url: URL;
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly signal: AbortSignal;
}

export async function signedCall(call: SignedCall): Promise<Response> {
  const { service, region, credentials, url, method = 'POST', headers = {}, body, signal } = call;
  const signer = new SignatureV4({ service, region, credentials, sha256: Sha256 });
  const content = body === undefined ? {} : { body };
  const signed = await signer.sign({
    method,
    protocol: url.protocol,
    hostname: url.hostname,
    path: url.pathname,
    headers: { host: url.host, ...headers },
    ...(url.port === '' ? {} : { port: Number(url.port) }),
    ...content,
  });
  const { host: _, ...sent } = signed.headers;
  return fetchFrom(url, { method, headers: sent, signal, ...content });
}

/** Like `fetch`, but a network error has the code and the message of its cause, as with errors of the SDK. */
export const fetchFrom = (url: URL, init: PlainRequest): Promise<Response> =>
  fetchWithProxy(url, init).catch((error: unknown) => {
    throw error instanceof Error && error.cause instanceof Error ? error.cause : error;
  });
