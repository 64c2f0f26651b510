/**
 * Resolves the secret references of workloads and tasks (core/spec/secrets.ts) to environment variables. The values
 * must never appear in a log, an error message, or a command line.
 */
import { pause } from '@synkti/aws/pause';
import { failure, type Result, success } from '@synkti/core/result';
import type { WorkloadSpec } from '@synkti/core/spec/spec';
import type { Log } from './log.ts';
import { nodeMask } from './node-mask.ts';

export type ReadSecret = (reference: string) => Promise<Result<string>>;

/** Maps the name of an environment variable to a secret's reference, or to its value. */
type ByVariable = Readonly<Record<string, string>>;

const FIRST_BACKOFF_MS = 1_000;
const MAX_BACKOFF_MS = 30_000;

/** Reads the secrets one after the other, and stops at the first error. */
export async function readSecrets(references: ByVariable, read: ReadSecret): Promise<Result<ByVariable>> {
  const values: Record<string, string> = {};
  for (const [name, reference] of Object.entries(references)) {
    const secret = await read(reference);
    if (!secret.ok) return failure(`${name}: ${secret.error}`);
    // Node.js would reject such a variable with an error message that contains the secret.
    if (secret.value.includes('\0')) return failure(`${name}: the secret contains a NUL character`);
    nodeMask.add(secret.value);
    values[name] = secret.value;
  }
  return success(values);
}

/** The values that were last read for each workload's references. They outlive a driver, which a repair replaces. */
const lastValues = new WeakMap<ByVariable, ByVariable>();

/**
 * Reads a workload's secrets for one start of its program, so that a restart gets rotated values. If that fails, it
 * returns the last values. Without any, it retries until it succeeds, because a missing permission may be granted later.
 * Returns no variables as soon as the signal aborts.
 */
export async function waitForSecrets(
  { name, secrets = {} }: Pick<WorkloadSpec, 'name' | 'secrets'>,
  { readSecret, log }: { readonly readSecret: ReadSecret; readonly log: Log['write'] },
  signal: AbortSignal,
): Promise<ByVariable> {
  for (let retryInMs = FIRST_BACKOFF_MS; !signal.aborted; retryInMs = Math.min(MAX_BACKOFF_MS, retryInMs * 2)) {
    const result = await unlessAborted(readSecrets(secrets, readSecret), signal);
    if (result === null) break;
    if (result.ok) {
      lastValues.set(secrets, result.value);
      return result.value;
    }
    const last = lastValues.get(secrets);
    if (last !== undefined) {
      log('warn', 'secret-not-refreshed', { workload: name, why: result.error });
      return last;
    }
    log('error', 'secret-not-read', { workload: name, why: result.error, retryInMs });
    await pause(retryInMs, signal);
  }
  return {};
}

function unlessAborted<T>(pending: Promise<T>, signal: AbortSignal): Promise<T | null> {
  return new Promise((resolve, reject) => {
    const onAbort = (): void => resolve(null);
    signal.addEventListener('abort', onAbort);
    pending.then(resolve, reject).finally(() => signal.removeEventListener('abort', onAbort));
  });
}
