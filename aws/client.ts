/**
 * Options for all SDK clients of agents and functions: few sockets, short timeouts, shared credentials, and almost no
 * retries.
 */

import { httpsAgentFor } from './proxy.ts';
import { VERSION } from './version.ts';

export interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
  /** The SDK requests new credentials shortly before this time. */
  readonly expiration?: Date;
}

/** Returns the access keys in the environment variables, or null if there are none. */
export function credentialsIn(environment: Readonly<Record<string, string | undefined>>): Credentials | null {
  const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_SESSION_TOKEN } = environment;
  if (!accessKeyId || !secretAccessKey) return null;
  return { accessKeyId, secretAccessKey, ...(AWS_SESSION_TOKEN ? { sessionToken: AWS_SESSION_TOKEN } : {}) };
}

export interface ClientConfig {
  readonly region: string;
  /** The default is the SDK's credential chain: environment, files, container, and IMDS. */
  readonly credentials?: () => Promise<Credentials>;
  /**
   * One address for all services, for tests. By default, clients use `AWS_ENDPOINT_URL` and its service-specific
   * variants, or else the addresses of AWS.
   */
  readonly endpoint?: string;
}

/** A request fails if its connection is not established within this time. */
const CONNECT_TIMEOUT_MS = 2_000;
/** Idle sockets close after this time. */
const IDLE_SOCKET_MS = 15_000;
const MAX_SOCKETS = 4;

/**
 * Returns the options for a client's constructor.
 *
 * `maxAttempts` includes the first attempt. A higher value delays the callers and hides throttling from them, although
 * they have their own backoff with jitter.
 */
export function clientOptions(config: ClientConfig, maxAttempts: number, maxSockets = MAX_SOCKETS) {
  const agent = { keepAlive: true, maxSockets, maxFreeSockets: 1, timeout: IDLE_SOCKET_MS };
  return {
    region: config.region,
    maxAttempts,
    defaultsMode: 'standard' as const,
    customUserAgent: [['synkti', VERSION]] as [string, string][],
    requestHandler: { connectionTimeout: CONNECT_TIMEOUT_MS, httpAgent: agent, httpsAgent: httpsAgentFor(agent) },
    ...(config.credentials === undefined ? {} : { credentials: config.credentials }),
    ...(config.endpoint === undefined ? {} : { endpoint: config.endpoint }),
  };
}

/** Creates SDK clients on first use, because each one needs memory, and closes them together. */
export function clientPool() {
  const clients: { destroy(): void }[] = [];
  return {
    /** Returns a function that returns the client, and creates it on the first call. */
    lazy<T extends { destroy(): void }>(create: () => T): () => T {
      let client: T | null = null;
      return () => {
        if (client === null) {
          client = create();
          clients.push(client);
        }
        return client;
      };
    },
    /** Closes the idle sockets. */
    close(): void {
      for (const client of clients) client.destroy();
    },
  };
}
