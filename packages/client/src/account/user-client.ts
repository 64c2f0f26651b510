/** SDK options for user tools. Agents and functions use aws/client.ts. */

import { type Credentials, credentialsIn } from '@synkti/aws/client';
import { findEmulatorKeys } from '@synkti/aws/emulator-keys';
import { httpsAgentFor } from '@synkti/aws/proxy';
import { VERSION } from '@synkti/aws/version';
import { isLoopback } from '@synkti/core/loopback';

/** The SDK retries a request if it exceeds one of these limits. */
const CONNECT_MS = 5_000;
const ANSWER_MS = 30_000;
const ATTEMPTS = 4;
const MAX_SOCKETS = 16;
/** Third-party emulators accept any key. */
const ANY_KEYS = { accessKeyId: 'rehearsal', secretAccessKey: 'rehearsal' };

export interface UserAccess {
  readonly region: string;
  /** Null: the addresses of AWS. */
  readonly endpoint: string | null;
  /** Null: the user selected no profile. */
  readonly profile: string | null;
  /** Null: the SDK's credential chain finds the keys. */
  readonly keys: Credentials | null;
}

/** The flags or options that the user set. They have priority over the environment. */
interface GivenAccess {
  readonly endpoint?: string | undefined;
  readonly profile?: string | undefined;
}

/**
 * Selects the keys for an endpoint. A local rehearsal accepts only its own keys. If the user passes the endpoint, the
 * stored keys of its emulator come first. If AWS_ENDPOINT_URL sets it, the keys in the environment come first.
 */
export async function keysFor(
  endpoint: string | null,
  given: GivenAccess,
  env: NodeJS.ProcessEnv,
): Promise<UserAccess['keys']> {
  if (given.profile !== undefined) return null;
  const inEnvironment = credentialsIn(env);
  if (endpoint === null || !isLoopback(endpoint)) return inEnvironment;
  const own = await findEmulatorKeys(endpoint);
  const first = given.endpoint === undefined ? (inEnvironment ?? own) : (own ?? inEnvironment);
  return first ?? (env.AWS_PROFILE ? null : ANY_KEYS);
}

export function userClientOptions({ region, endpoint, profile, keys }: UserAccess) {
  const agent = { keepAlive: true, maxSockets: MAX_SOCKETS };
  const httpsAgent = httpsAgentFor(agent);
  const requestHandler = {
    connectionTimeout: CONNECT_MS,
    requestTimeout: ANSWER_MS,
    throwOnRequestTimeout: true,
    httpAgent: agent,
    httpsAgent,
  };
  return {
    region,
    maxAttempts: ATTEMPTS,
    defaultsMode: 'standard' as const,
    customUserAgent: [['synkti', VERSION]] as [string, string][],
    requestHandler,
    // The clients that get credentials from IAM Identity Center do not inherit the handler, but need the proxy too.
    ...(httpsAgent === agent ? {} : { clientConfig: { requestHandler } }),
    ...(profile === null ? {} : { profile }),
    ...(keys === null ? {} : { credentials: keys }),
    ...(endpoint === null ? {} : { endpoint }),
  };
}

/** Emulators have no DNS names for buckets. */
export const userS3Options = ({ endpoint }: Pick<UserAccess, 'endpoint'>) =>
  ({
    forcePathStyle: endpoint !== null,
    requestChecksumCalculation: 'WHEN_REQUIRED',
    responseChecksumValidation: 'WHEN_REQUIRED',
  }) as const;
