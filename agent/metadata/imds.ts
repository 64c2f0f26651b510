/**
 * A client for the instance metadata service (IMDSv2).
 *
 * Every request needs a session token, which the client fetches with a PUT and renews shortly before it expires. A 401
 * means that the token is no longer valid, for example because the instance resumed from hibernation, so the client
 * fetches a new one at once. If IMDS is throttling, disabled, or unreachable, the client backs off with jitter. It
 * never gives up and never throws: a request without a response has status 0, and the caller tries again later.
 */
import { Agent } from 'node:http';
import { backoffMs } from '@synkti/core/backoff';
import { after, type Context, type MonoMs, monoMs } from '@synkti/core/time';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { sendHttpRequest } from '../base/http-client.ts';

export interface Imds {
  /** Reads a path below `/latest/`, given without a leading slash. During a backoff, it returns status 0 at once. */
  get(path: string): Promise<ImdsResponse>;
  /** When the current backoff ends. The time is in the past if there is none. */
  readonly backoffUntilMs: MonoMs;
  readonly counters: ImdsCounters;
  close(): void;
}

export interface ImdsResponse {
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;
  readonly body: string;
}

interface ImdsCounters {
  requests: number;
  /** How many of the requests asked for a token. */
  tokens: number;
  /** How many tokens IMDS rejected before they expired. */
  refused: number;
  /** How many requests timed out, lost their connection, or got a status other than 200, 401, or 404. */
  failed: number;
}

export interface ImdsOptions {
  /** The default is `http://169.254.169.254`. */
  readonly endpoint?: string | null;
  /** The timeout of each request. The default is two seconds. */
  readonly timeoutMs?: number;
  readonly clock: () => Context;
}

const DEFAULT_ENDPOINT = 'http://169.254.169.254';
const DEFAULT_TIMEOUT_MS = 2_000;
/** The largest responses, scheduled events and identity documents, have only a few kB. */
const MAX_BODY_BYTES = 65_536;
const NO_RESPONSE: ImdsResponse = { status: 0, body: '' };
/** The longest token lifetime that IMDS allows, which is six hours. */
const TOKEN_TTL_S = 21_600;
const RENEW_TOKEN_BEFORE_MS = 5 * MINUTE_MS;
/** Accepts printable ASCII, which is safe in a header. Real tokens have 56 characters. */
const TOKEN_PATTERN = /^[\x21-\x7e]{1,1024}$/;
const FIRST_BACKOFF_MS = 200;
/** A higher value puts less load on IMDS, but an interruption notice can be detected up to this much later. */
const MAX_BACKOFF_MS = 5_000;

export function createImds(options: ImdsOptions): Imds {
  const endpoint = new URL(options.endpoint ?? DEFAULT_ENDPOINT);
  // A URL has brackets around an IPv6 address, but a host name must not.
  const host = endpoint.hostname.replace(/^\[(.*)\]$/, '$1');
  const port = endpoint.port === '' ? 80 : Number(endpoint.port);
  const timeoutMs = options.timeoutMs ?? DEFAULT_TIMEOUT_MS;
  const agent = new Agent({ keepAlive: true, maxSockets: 2, maxFreeSockets: 1 });
  const counters: ImdsCounters = { requests: 0, tokens: 0, refused: 0, failed: 0 };
  let token: string | null = null;
  let tokenExpiresMs = 0;
  let pendingRenewal: Promise<void> | null = null;
  let consecutiveFailures = 0;
  let backoffUntilMs = monoMs(Number.NEGATIVE_INFINITY);

  function backOff(): void {
    const { nowMs, rng } = options.clock();
    backoffUntilMs = after(nowMs, backoffMs(consecutiveFailures, rng, FIRST_BACKOFF_MS, MAX_BACKOFF_MS));
    consecutiveFailures += 1;
  }

  async function send(method: 'GET' | 'PUT', path: string, headers: Record<string, string>): Promise<ImdsResponse> {
    counters.requests += 1;
    const request = { host, port, method, path, headers, timeoutMs, maxBytes: MAX_BODY_BYTES, agent };
    const { status, body } = await sendHttpRequest(request);
    if (![200, 401, 404].includes(status)) counters.failed += 1;
    return { status, body };
  }

  async function requestToken(): Promise<void> {
    counters.tokens += 1;
    const headers = { 'x-aws-ec2-metadata-token-ttl-seconds': String(TOKEN_TTL_S) };
    const { status, body } = await send('PUT', '/latest/api/token', headers);
    const { nowMs } = options.clock();
    if (status === 200 && TOKEN_PATTERN.test(body.trim())) {
      token = body.trim();
      tokenExpiresMs = nowMs + TOKEN_TTL_S * SECOND_MS;
      return;
    }
    // After a failed renewal, the old token stays in use until it expires.
    if (nowMs >= tokenExpiresMs) token = null;
    backOff();
  }

  /** Concurrent callers share one request. */
  function renewToken(): Promise<void> {
    pendingRenewal ??= requestToken().finally(() => {
      pendingRenewal = null;
    });
    return pendingRenewal;
  }

  async function get(path: string): Promise<ImdsResponse> {
    // The second attempt only happens if IMDS rejects the token of the first.
    for (let attempt = 0; attempt < 2; attempt++) {
      const { nowMs } = options.clock();
      if (nowMs < backoffUntilMs) return NO_RESPONSE;
      if (token === null || nowMs >= tokenExpiresMs - RENEW_TOKEN_BEFORE_MS) await renewToken();
      if (token === null) return NO_RESPONSE;
      const response = await send('GET', `/latest/${path}`, { 'x-aws-ec2-metadata-token': token });
      if (response.status !== 401) {
        if (response.status === 200 || response.status === 404) consecutiveFailures = 0;
        else backOff();
        return response;
      }
      token = null;
      counters.refused += 1;
    }
    // IMDS has rejected a brand-new token, so another one would not help.
    backOff();
    return NO_RESPONSE;
  }

  return {
    get,
    get backoffUntilMs() {
      return backoffUntilMs;
    },
    counters,
    close: () => agent.destroy(),
  };
}
