/**
 * Serves credentials as ECS does: at a fixed address, under a path that contains the workload's token. Some clients
 * support nothing else. The node redirects that address to one port (lib/node/credentials-redirect.ts), which all
 * workloads share.
 */
import { once } from 'node:events';
import { createServer } from 'node:http';
import { messageOf } from '@synkti/core/text/error-message';
import type { Log } from '../base/log.ts';
import { equalsInConstantTime, REQUEST_TIMEOUT_MS, refuse, type ServedRole, sendCredentials } from './endpoint.ts';

export const ECS_ADDRESS = '169.254.170.2';

const pathOf = ({ token }: ServedRole): string => `/v2/credentials/${token}`;

/** Serves a role on one address of the node. Returns its path, or null if the agent cannot listen there. */
export type EcsEndpoint = (role: ServedRole, host: string) => Promise<string | null>;

export function createEcsEndpoint(port: number, log: Log['write'], shutdown: AbortSignal): EcsEndpoint {
  const roles = new Set<ServedRole>();
  const listeners = new Map<string, Promise<boolean>>();

  async function listen(host: string): Promise<boolean> {
    const server = createServer({ requestTimeout: REQUEST_TIMEOUT_MS }, ({ url = '' }, response) => {
      const role = [...roles].find((one) => equalsInConstantTime(url, pathOf(one)));
      if (role === undefined) refuse(response);
      else void sendCredentials(response, role);
    });
    try {
      await once(server.listen(port, host), 'listening');
    } catch (error) {
      log('warn', 'credentials-port-unavailable', { host, port, why: messageOf(error) });
      listeners.delete(host);
      return false;
    }
    // A failure to accept one connection must not end the agent.
    server.on('error', () => {});
    shutdown.addEventListener('abort', () => server.close());
    return true;
  }

  return async (role, host) => {
    roles.add(role);
    const listener = listeners.get(host) ?? listen(host);
    listeners.set(host, listener);
    return (await listener) ? pathOf(role) : null;
  };
}
