/** The requests that a drill sends to `--url`. */
import { validateHeaderName, validateHeaderValue } from 'node:http';
import { fetchWithProxy } from '@synkti/aws/proxy';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { readWhole } from '@synkti/core/text/values';
import { type RunningTraffic, startTraffic } from '@synkti/rehearsal/traffic';
import type { DrillFlags } from './flags.ts';

export interface DrillRequests {
  readonly url: URL;
  readonly headers: Readonly<Record<string, string>>;
  /** Requests per second. */
  readonly rate: number;
}

const TIMEOUT_MS = 30_000;
const SLOW_MS = 1_000;

/** Returns null without `--url`. @throws UserError */
export function readRequests({ url, header, rate }: Pick<DrillFlags, 'url' | 'header' | 'rate'>): DrillRequests | null {
  if (url === undefined) {
    if (header !== undefined || rate !== undefined) throw new UserError('--header and --rate need --url.');
    return null;
  }
  if (!/^https?:\/\//i.test(url) || !URL.canParse(url)) {
    throw new UserError(`Invalid --url "${url.slice(0, 80)}". Use a URL such as https://shop.example.com/products.`);
  }
  const parsed = new URL(url);
  if (parsed.username !== '')
    throw new UserError('--url cannot contain a user. Use --header "Authorization: Basic ...".');
  const headers = Object.fromEntries((header ?? []).map(readHeader));
  return { url: parsed, headers, rate: readWhole(rate ?? '10', '--rate', 1, 1_000) };
}

function readHeader(text: string): [name: string, value: string] {
  const [, name = '', value = ''] = /^([^:]*):\s*(.*)$/s.exec(text) ?? [];
  try {
    validateHeaderName(name);
    validateHeaderValue(name, value);
  } catch {
    // The value can be a secret.
    throw new UserError('Invalid --header. Use the form "Name: value".');
  }
  return [name, value];
}

/** The URL for plans and records, without the query, which can contain a token. */
export const shownUrl = ({ url }: DrillRequests): string => url.origin + url.pathname;

/**
 * Starts the requests if a first one succeeds. Errors and redirects can come from the load balancer alone, so they would prove
 * nothing about the nodes. @throws UserError
 */
export async function startRequests(requests: DrillRequests): Promise<RunningTraffic> {
  const { url, headers, rate } = requests;
  const refusal = (problem: string): UserError =>
    new UserError(`--url ${shownUrl(requests)} ${problem} No node was interrupted.`);
  const init = { headers, signal: AbortSignal.timeout(TIMEOUT_MS), redirect: 'manual' };
  const status = await fetchWithProxy(url, init)
    .then(async (response) => {
      await response.arrayBuffer();
      return response.status;
    })
    .catch((error: Error) => {
      const reason = messageOf(error.cause ?? error) || error.message;
      throw refusal(
        `does not respond: ${reason}. For an internal load balancer, run the drill in its VPC, or omit --url.`,
      );
    });
  if (status >= 300) throw refusal(`responds with status ${status}. Use a URL that returns 2xx, or add --header.`);
  return startTraffic({ url: url.href, headers, rate, timeoutMs: TIMEOUT_MS, slowMs: SLOW_MS, keepsRate: true });
}
