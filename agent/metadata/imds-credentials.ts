/**
 * Provides the credentials of the instance's role to all of the agent's AWS clients. The SDK's own provider is not
 * used, because it falls back to IMDSv1, and would be a second IMDS client that ignores the backoff of the first.
 */
import type { Credentials } from '@synkti/aws/client';
import { isObject, jsonIn } from '@synkti/core/text/json';
import { MINUTE_MS } from '@synkti/core/units';
import type { Imds } from './imds.ts';

/** AWS publishes new credentials at least five minutes before the old ones expire, which is also when the SDK asks. */
const RENEW_BEFORE_MS = 5 * MINUTE_MS;
const CREDENTIALS_PATH = 'meta-data/iam/security-credentials/';
const ROLE_NAME_PATTERN = /^[\w+=,.@-]{1,64}$/;

/** aws/errors.ts recognizes this name, and concludes that no request was sent and that a retry can succeed. */
class CredentialsProviderError extends Error {
  override readonly name = 'CredentialsProviderError';
}

/**
 * Returns a provider that caches the credentials until shortly before they expire. Concurrent callers share one fetch.
 */
export function imdsCredentials(imds: Pick<Imds, 'get'>, wallMs: () => number): () => Promise<Credentials> {
  let cached: Credentials | null = null;
  let pendingRenewal: Promise<Credentials> | null = null;

  const remainingMs = ({ expiration }: Credentials): number => (expiration?.getTime() ?? 0) - wallMs();

  async function renew(): Promise<Credentials> {
    try {
      cached = await fetchCredentials(imds);
      return cached;
    } catch (error) {
      // The old credentials may still be valid for a few minutes.
      if (cached !== null && remainingMs(cached) > 0) return cached;
      throw error;
    }
  }

  return () => {
    if (cached !== null && remainingMs(cached) > RENEW_BEFORE_MS) return Promise.resolve(cached);
    pendingRenewal ??= renew().finally(() => {
      pendingRenewal = null;
    });
    return pendingRenewal;
  };
}

async function fetchCredentials(imds: Pick<Imds, 'get'>): Promise<Credentials> {
  const roles = await imds.get(CREDENTIALS_PATH);
  const role = roles.body.trim().split('\n')[0]?.trim() ?? '';
  if (roles.status !== 200 || !ROLE_NAME_PATTERN.test(role)) {
    throw new CredentialsProviderError(`IMDS returned no role (status ${roles.status}). Check the instance profile.`);
  }
  const { status, body } = await imds.get(`${CREDENTIALS_PATH}${role}`);
  const credentials = status === 200 ? parseCredentials(body) : null;
  if (credentials === null) {
    throw new CredentialsProviderError(`IMDS returned no credentials for the role ${role} (status ${status}).`);
  }
  return credentials;
}

function parseCredentials(body: string): Credentials | null {
  const fields = jsonIn(body);
  if (!isObject(fields)) return null;
  const { AccessKeyId, SecretAccessKey, Token, Expiration } = fields;
  const expiration = new Date(String(Expiration));
  if (typeof AccessKeyId !== 'string' || typeof SecretAccessKey !== 'string' || typeof Token !== 'string') return null;
  if (Number.isNaN(expiration.getTime())) return null;
  return { accessKeyId: AccessKeyId, secretAccessKey: SecretAccessKey, sessionToken: Token, expiration };
}
