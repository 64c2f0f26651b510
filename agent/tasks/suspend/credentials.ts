/**
 * Gives a task with `suspend` the credentials of its role. A restored program still has the variables of its first node,
 * so each node must serve them on the same port and for the same token. This relay does, and asks the node's endpoint.
 */
import { randomBytes, randomInt } from 'node:crypto';
import { once } from 'node:events';
import { createServer, get } from 'node:http';
import { CREDENTIALS_PORTS, type CredentialsAddress } from '@synkti/core/tasks/suspend/facts';
import type { Access } from '../../roles/access.ts';
import { CONTAINER_PATH, equalsInConstantTime, REQUEST_TIMEOUT_MS, refuse } from '../../roles/endpoint.ts';
import { LOOPBACK } from '../../roles/variables.ts';

export interface CredentialsRelay {
  /** Null if tasks have no role. */
  readonly address: CredentialsAddress | null;
  /** The node's settings, with the relay in place of its endpoints. */
  readonly access: Access;
  close(): void;
}

const MAX_PORT_ATTEMPTS = 20;

/** @param frozen where a restored program expects the relay, or null for a new program */
export async function openCredentialsRelay(
  access: Access,
  frozen: CredentialsAddress | null,
): Promise<CredentialsRelay> {
  // The path at the address of ECS contains the node's own token.
  const { AWS_CONTAINER_CREDENTIALS_RELATIVE_URI: _, ...variables } = access.environment;
  const { AWS_CONTAINER_CREDENTIALS_FULL_URI: endpoint, AWS_CONTAINER_AUTHORIZATION_TOKEN: authorization } = variables;
  if (endpoint === undefined) return { address: null, access, close() {} };
  const token = frozen?.token ?? randomBytes(24).toString('hex');
  const server = createServer({ requestTimeout: REQUEST_TIMEOUT_MS }, (request, response) => {
    if (!equalsInConstantTime(request.headers.authorization ?? '', token)) return refuse(response);
    get(endpoint, { headers: { authorization }, agent: false }, (answer) => {
      answer.pipe(response.writeHead(answer.statusCode ?? 502, answer.headers));
    }).on('error', () => response.destroy());
  });
  for (let attempt = 1; ; attempt++) {
    const port = frozen?.port ?? randomInt(CREDENTIALS_PORTS.first, CREDENTIALS_PORTS.last + 1);
    try {
      await once(server.listen(port, LOOPBACK), 'listening');
    } catch {
      if (frozen === null && attempt < MAX_PORT_ATTEMPTS) continue;
      throw new Error(`port ${port}, on which the program expects its credentials, is in use`);
    }
    server.on('error', () => {});
    const environment = {
      ...variables,
      AWS_CONTAINER_CREDENTIALS_FULL_URI: `http://${LOOPBACK}:${port}${CONTAINER_PATH}`,
      AWS_CONTAINER_AUTHORIZATION_TOKEN: token,
    };
    return {
      address: { port, token },
      access: { ...access, environment },
      close: () => server.close().closeAllConnections(),
    };
  }
}
