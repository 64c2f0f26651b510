/**
 * Keeps the credentials of one role fresh. AWS SDKs wait only about a second for a credentials endpoint, so the agent
 * renews them in the background instead of calling STS when a workload asks.
 */
import { pause } from '@synkti/aws/pause';
import { mustExist } from '@synkti/core/invariant';
import { type Result, success } from '@synkti/core/result';
import type { RoleCredentials } from './saved.ts';

/**
 * Credentials are renewed after this fraction of their lifetime, which is one hour when one role assumes another. A
 * workload therefore gets credentials with at least 45 minutes left, and does not notice an STS outage of that length.
 */
const RENEW_AFTER_FRACTION = 0.25;
/** The delay after a failed renewal, as a fraction of the lifetime. For one hour, it is 18 seconds. */
const RETRY_AFTER_FRACTION = 0.005;
const MIN_RETRY_DELAY_MS = 100;

interface ProviderOptions {
  /** The credentials that a previous agent saved, or null if there are none. */
  readonly initial: RoleCredentials | null;
  readonly assumeRole: () => Promise<Result<RoleCredentials>>;
  /** Called when a background renewal fails, with the remaining lifetime of the current credentials. */
  readonly onFailure: (reason: string, expiresInMs: number) => void;
  readonly wallMs: () => number;
  readonly shutdown: AbortSignal;
}

/** Returns credentials that have not expired, or the reason why there are none. */
export type CredentialsProvider = () => Promise<Result<RoleCredentials>>;

/** The background renewal starts with the provider's first successful call, and runs until shutdown. */
export function createCredentialsProvider(options: ProviderOptions): CredentialsProvider {
  const { initial, assumeRole, onFailure, wallMs, shutdown } = options;
  let current = initial;
  let pendingRenewal: Promise<Result<RoleCredentials>> | null = null;
  let isLoopStarted = false;

  /** Concurrent callers share one call to STS. */
  function renew(): Promise<Result<RoleCredentials>> {
    pendingRenewal ??= assumeRole().then((result) => {
      pendingRenewal = null;
      if (result.ok) current = result.value;
      return result;
    });
    return pendingRenewal;
  }

  async function renewUntilShutdown(): Promise<void> {
    let minDelayMs = 0;
    while (mustExist(current, 'The renewal of a role only runs once the role has credentials.')) {
      const { receivedMs, expiresMs } = current;
      const lifetimeMs = expiresMs - receivedMs;
      const renewAtMs = receivedMs + lifetimeMs * RENEW_AFTER_FRACTION;
      await pause(Math.max(minDelayMs, renewAtMs - wallMs()), shutdown);
      if (shutdown.aborted) return;
      const result = await renew();
      if (!result.ok) onFailure(result.error, expiresMs - wallMs());
      // After a failure, `renewAtMs` stays in the past, so this delay paces the retries.
      minDelayMs = Math.max(MIN_RETRY_DELAY_MS, lifetimeMs * RETRY_AFTER_FRACTION);
    }
  }

  return async () => {
    const result = current !== null && current.expiresMs > wallMs() ? success(current) : await renew();
    if (result.ok && !isLoopStarted) {
      isLoopStarted = true;
      void renewUntilShutdown();
    }
    return result;
  };
}
