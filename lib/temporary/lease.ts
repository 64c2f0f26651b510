/** Renews the lease in the cluster's bucket while the owner runs. The reconciler in core/fallback reads it. */
import { hostname, userInfo } from 'node:os';
import { GetObjectCommand, PutObjectCommand } from '@aws-sdk/client-s3';
import { readBounded } from '@synkti/aws/s3';
import { LEASE_KEY } from '@synkti/core/fallback/lease';
import { messageOf } from '@synkti/core/text/error-message';
import type { Aws } from './aws.ts';
import type { Owner } from './types.ts';

export const thisProcess = (): Owner => ({ who: userName(), host: hostname(), pid: process.pid });

/** Users in containers may have no name. */
function userName(): string {
  try {
    return userInfo().username;
  } catch {
    return String(process.getuid?.() ?? 'unknown');
  }
}

export interface Heartbeat {
  /** Idempotent. Waits for a renewal in progress, so that nothing is written afterwards. */
  stop(): Promise<void>;
}

const LAST_RENEWAL_MS = 10_000;

/** Renews immediately, then after each third of the lease duration. Its timer does not keep the process alive. */
export function startHeartbeat(aws: Aws, bucket: string, leaseMs: number, say: (line: string) => void): Heartbeat {
  let state: LeaseState = { leaseMs, renewedMs: performance.now(), failures: 0 };
  let timer: NodeJS.Timeout | null = null;
  let stopped = false;
  let inProgress: Promise<void> = Promise.resolve();
  const aborted = new AbortController();

  async function renew(): Promise<void> {
    const atMs = performance.now();
    const body = JSON.stringify({ ...thisProcess(), at: new Date().toISOString(), leaseSeconds: leaseMs / 1_000 });
    const put = new PutObjectCommand({ Bucket: bucket, Key: LEASE_KEY, Body: body, ContentType: 'application/json' });
    try {
      await aws.s3.send(put, { abortSignal: aborted.signal });
      state = renewed(state, atMs);
    } catch (error) {
      if (stopped) return;
      state = renewalFailed(state);
      const lapsed = hasLapsed(state, performance.now())
        ? '; the lease has expired, so the cluster may delete itself'
        : '';
      say(`could not renew the lease (${messageOf(aws.explain(error))})${lapsed}`);
    }
    if (stopped) return;
    timer = setTimeout(beat, Math.max(0, nextRenewalMs(state, performance.now()) - performance.now()));
    timer.unref();
  }
  function beat(): void {
    inProgress = renew();
  }
  beat();
  return {
    async stop() {
      stopped = true;
      if (timer !== null) clearTimeout(timer);
      // A renewal after the bucket was emptied would prevent its deletion.
      const timeout = setTimeout(() => aborted.abort(), LAST_RENEWAL_MS);
      await inProgress;
      clearTimeout(timeout);
    },
  };
}

/** The last renewal, with the time of S3. */
export interface Renewal {
  readonly owner: Owner;
  readonly at: Date;
}

const MAX_LEASE_BYTES = 4_096;

/** Returns null if the lease does not exist or is invalid. @throws errors of the SDK */
export async function readLease(aws: Aws, bucket: string): Promise<Renewal | null> {
  const answer = await aws.s3.send(new GetObjectCommand({ Bucket: bucket, Key: LEASE_KEY }));
  const text = (await readBounded(answer.Body, MAX_LEASE_BYTES)).toString('utf8');
  try {
    const { who, host, pid } = JSON.parse(text) as Record<string, unknown>;
    if (typeof who !== 'string' || typeof host !== 'string' || typeof pid !== 'number') return null;
    return { owner: { who, host, pid }, at: answer.LastModified ?? new Date(0) };
  } catch {
    return null;
  }
}

/**
 * Decides when to renew a lease. Pure.
 *
 * The lease is an object in the cluster's bucket. The reconciler compares its age with the clock of S3, so other clocks do
 * not matter. It is renewed after each third of its duration, so two consecutive renewals can fail.
 */
export interface LeaseState {
  readonly leaseMs: number;
  /** Monotonic time of the last successful renewal. It is the start of the request, not the response. */
  readonly renewedMs: number;
  /** Number of consecutive failed renewals. */
  readonly failures: number;
}

/** Limits for the delay after a failed renewal, in ms. */
const RETRY_MIN_MS = 1_000;
const RETRY_MAX_MS = 30_000;

/** Returns the monotonic time of the next renewal. */
export function nextRenewalMs({ leaseMs, renewedMs, failures }: LeaseState, nowMs: number): number {
  if (failures === 0) return renewedMs + Math.floor(leaseMs / 3);
  const patience = Math.min(RETRY_MAX_MS, Math.max(RETRY_MIN_MS, Math.floor(leaseMs / 12)));
  return nowMs + patience;
}

export const renewed = (state: LeaseState, atMs: number): LeaseState => ({
  ...state,
  renewedMs: Math.max(state.renewedMs, atMs),
  failures: 0,
});

export const renewalFailed = (state: LeaseState): LeaseState => ({ ...state, failures: state.failures + 1 });

/** True if the reconciler can delete the cluster. */
export const hasLapsed = ({ leaseMs, renewedMs }: LeaseState, nowMs: number): boolean => nowMs - renewedMs >= leaseMs;
