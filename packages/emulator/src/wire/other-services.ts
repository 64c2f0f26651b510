import { SignatureV4 } from '@smithy/signature-v4';
import { Sha256 } from '@synkti/aws/sha256';
import { AwsError } from './error.ts';
import { jsonError } from './json-service.ts';
import { pairsOf, queryError } from './query-service.ts';
import type { Service, WireRequest, WireResponse } from './service.ts';

/** LocalStack uses the access key as the account ID, so this is the emulator's account. moto accepts any key. */
const DEFAULT_KEY = '123456789012';
const TIMEOUT_MS = 60_000;

/** Headers of a single connection, and the signature, which the other emulator cannot verify. */
const NOT_FORWARDED =
  /^(authorization|host|connection|keep-alive|content-length|transfer-encoding|expect|accept-encoding|x-amz-(date|security-token|content-sha256))$/;

/**
 * Forwards calls for a service that the emulator lacks to another emulator. The user and password in its address are
 * the access key for the signatures.
 */
export function otherService(name: string, address: URL): Service {
  return {
    name,
    error: errorLike,
    actionOf: actionNameOf,
    handle: (request) => forward(request, address),
  };
}

/** Returns the operation's name, or the HTTP method of a REST service. */
function actionNameOf(request: WireRequest): string {
  const target = request.headers['x-amz-target']?.split('.').at(-1);
  const rpc = /\/operation\/(\w+)$/.exec(request.path)?.[1];
  const isForm = request.headers['content-type']?.startsWith('application/x-www-form-urlencoded') === true;
  const query = isForm || request.method === 'GET' ? pairsOf(request).get('Action') : null;
  return (target ?? rpc ?? query ?? request.method).slice(0, 100);
}

async function forward(request: WireRequest, address: URL): Promise<WireResponse> {
  const headers = Object.fromEntries(Object.entries(request.headers).filter(([name]) => !NOT_FORWARDED.test(name)));
  const query = Object.fromEntries([...request.query].filter(([name]) => !/^x-amz-/i.test(name)));
  const path = `${address.pathname.replace(/\/$/, '')}${request.path}`;
  const signer = new SignatureV4({
    service: request.service,
    region: request.region,
    credentials: {
      accessKeyId: decodeURIComponent(address.username) || DEFAULT_KEY,
      secretAccessKey: decodeURIComponent(address.password) || 'test',
    },
    sha256: Sha256,
  });
  const signed = await signer.sign({
    method: request.method,
    protocol: address.protocol,
    hostname: address.hostname,
    ...(address.port === '' ? {} : { port: Number(address.port) }),
    path,
    query,
    headers: { ...headers, host: address.host, 'accept-encoding': 'identity' },
    body: request.body,
  });
  const { host: _, ...sent } = signed.headers;
  const search = new URLSearchParams(query).toString();
  const response = await fetch(`${address.origin}${path}${search === '' ? '' : `?${search}`}`, {
    method: request.method,
    headers: sent,
    redirect: 'manual',
    signal: AbortSignal.timeout(TIMEOUT_MS),
    ...(request.body.length === 0 ? {} : { body: new Uint8Array(request.body) }),
  }).catch((error: unknown) => {
    const why = error instanceof Error ? (error.cause instanceof Error ? error.cause.message : error.message) : error;
    throw new AwsError(
      'ServiceUnavailable',
      `The emulator for other services at ${address.origin} does not respond: ${why}. Start it, or omit --other-services.`,
      503,
    );
  });
  const body = Buffer.from(await response.arrayBuffer());
  const kept = [...response.headers].filter(
    ([name]) => !/^(connection|keep-alive|content-length|content-encoding|transfer-encoding)$/.test(name),
  );
  return { status: response.status, headers: Object.fromEntries(kept), body };
}

/** Returns an error of the emulator itself, in the protocol of the request. */
const errorLike: Service['error'] = (status, code, message, asked) => {
  if (asked['x-amz-target'] === undefined && !/json/.test(String(asked['content-type'] ?? ''))) {
    return queryError(status, code, message);
  }
  const answer = jsonError(status, code, message);
  return { ...answer, headers: { ...answer.headers, 'x-amzn-errortype': code } };
};
