/**
 * The HTTP endpoint from which one workload's AWS SDKs get their credentials. It speaks two protocols that most SDKs
 * support, and that need no change of the node's firewall. ecs-endpoint.ts serves the other clients.
 *
 * - Programs on the node's network use the container credential protocol of ECS, and send the token in a header.
 * - Containers with their own network cannot use that protocol, because SDKs only allow it on loopback and on a few AWS
 *   addresses, where such a container cannot reach the agent. They use the IMDS protocol, for which SDKs accept any
 *   host. It has no way to send a secret, so the token is part of the host name, which is only in that container's
 *   /etc/hosts.
 */
import { createHash, timingSafeEqual } from 'node:crypto';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { CredentialsProvider } from './renewal.ts';
import type { RoleCredentials } from './saved.ts';

export const CONTAINER_PATH = '/credentials';
const IMDS_TOKEN_PATH = '/latest/api/token';
const IMDS_ROLES_PATH = '/latest/meta-data/iam/security-credentials';
const IMDS_TTL_HEADER = 'x-aws-ec2-metadata-token-ttl-seconds';
const DEFAULT_IMDS_TTL_S = 21_600;
export const REQUEST_TIMEOUT_MS = 5_000;

export const DOMAIN = 'synkti.internal';
export const secretHostName = (token: string): string => `${token}.${DOMAIN}`;

export interface ServedRole {
  readonly roleArn: string;
  readonly token: string;
  readonly credentials: CredentialsProvider;
}

export const createEndpoint = (role: ServedRole): Server =>
  createServer({ requestTimeout: REQUEST_TIMEOUT_MS }, (request, response) => void respond(request, response, role));

function send(response: ServerResponse, status: number, text: string, headers: Record<string, string> = {}): void {
  response.writeHead(status, { 'content-type': 'text/plain', 'content-length': Buffer.byteLength(text), ...headers });
  response.end(text);
}

export const refuse = (response: ServerResponse): void =>
  send(response, 403, 'These credentials belong to another workload.');

export async function sendCredentials(response: ServerResponse, { roleArn, credentials }: ServedRole): Promise<void> {
  const result = await credentials();
  if (!result.ok) return send(response, 503, result.error);
  send(response, 200, formatCredentials(roleArn, result.value), { 'content-type': 'application/json' });
}

async function respond(request: IncomingMessage, response: ServerResponse, role: ServedRole): Promise<void> {
  const { roleArn, token } = role;
  const { authorization = '', host = '' } = request.headers;
  const hostName = host.split(':')[0] ?? '';
  const hasToken = equalsInConstantTime(authorization, token) || equalsInConstantTime(hostName, secretHostName(token));
  if (!hasToken) return refuse(response);

  const roleName = roleArn.slice(roleArn.lastIndexOf('/') + 1);
  // Repeated and trailing slashes are ignored.
  const path = (request.url ?? '').replaceAll(/\/+/g, '/').replace(/\/$/, '');
  if (path === IMDS_TOKEN_PATH) {
    // The host name already authenticates the caller, so the IMDS session token can be a constant.
    return send(response, 200, 'synkti', {
      [IMDS_TTL_HEADER]: String(request.headers[IMDS_TTL_HEADER] ?? DEFAULT_IMDS_TTL_S),
    });
  }
  if (path === IMDS_ROLES_PATH) return send(response, 200, roleName);
  if (path !== CONTAINER_PATH && !path.startsWith(`${IMDS_ROLES_PATH}/`)) {
    return send(response, 404, 'This endpoint has only credentials.');
  }
  return sendCredentials(response, role);
}

/** The document has the fields of both protocols. */
function formatCredentials(roleArn: string, credentials: RoleCredentials): string {
  const { accessKeyId, secretAccessKey, sessionToken, receivedMs, expiresMs } = credentials;
  return JSON.stringify({
    Code: 'Success',
    Type: 'AWS-HMAC',
    RoleArn: roleArn,
    AccessKeyId: accessKeyId,
    SecretAccessKey: secretAccessKey,
    Token: sessionToken,
    LastUpdated: new Date(receivedMs).toISOString(),
    // The milliseconds matter. Given a near expiration without them, botocore assumes that IMDS has an outage, and
    // keeps using the keys after they have expired.
    Expiration: new Date(expiresMs).toISOString(),
  });
}

const sha256 = (text: string): Buffer => createHash('sha256').update(text).digest();

/** Compares digests, because `timingSafeEqual` requires inputs of equal length. */
export const equalsInConstantTime = (a: string, b: string): boolean => timingSafeEqual(sha256(a), sha256(b));
