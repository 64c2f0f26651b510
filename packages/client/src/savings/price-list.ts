/**
 * Reads on-demand prices with a signed request to the query API of the AWS Price List. One call is enough, so this
 * avoids a dependency on its SDK client.
 *
 * The endpoint in us-east-1 has the prices of all commercial Regions. It requires the permission `pricing:GetProducts`
 * and is free of charge.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { inParallel } from '@synkti/aws/parallel';
import { signedCall } from '@synkti/aws/signed-call';
import { messageOf } from '@synkti/core/text/error-message';
import { jsonIn } from '@synkti/core/text/json';
import { z } from 'zod';

interface PriceListAccess {
  /** Region of the cluster. */
  readonly region: string;
  readonly credentials: () => Promise<{ accessKeyId: string; secretAccessKey: string; sessionToken?: string }>;
  /** Another endpoint, for tests. */
  readonly endpoint?: string;
}

interface Timer {
  readonly now: () => number;
  readonly sleep: (ms: number) => Promise<void>;
}

export interface PriceList {
  /** In USD per hour, for Linux and shared tenancy. */
  readonly prices: ReadonlyMap<string, number>;
  /** Why prices are missing. Null: no price is missing. */
  readonly problem: string | null;
}

const REGION = 'us-east-1';
const ENDPOINT = 'https://api.pricing.us-east-1.amazonaws.com';
const TARGET = 'AWSPriceListService.GetProducts';
const ANSWER_MS = 15_000;
const AT_ONCE = 4;
/** AWS allows an account a burst of 10 requests, and then 5 a second. Others in the account can use up that allowance. */
const BURST = 10;
const INTERVAL_MS = 210;
const MAX_ATTEMPTS = 5;

/** Returns a function that waits until a token bucket like that of AWS allows the next request. */
function pacer({ now, sleep }: Timer): () => Promise<void> {
  let dueMs = Number.NEGATIVE_INFINITY;
  return () => {
    dueMs = Math.max(dueMs + INTERVAL_MS, now() - (BURST - 1) * INTERVAL_MS);
    return sleep(Math.max(0, dueMs - now()));
  };
}

export async function readPriceList(
  access: PriceListAccess,
  types: readonly string[],
  timer: Timer = { now: () => performance.now(), sleep },
): Promise<PriceList> {
  if (!/^(us|eu|ap|sa|ca|me|af|il|mx)-(?!gov-|iso)/.test(access.region)) {
    return { prices: new Map(), problem: `the AWS Price List has no prices of ${access.region} for its credentials` };
  }
  const prices = new Map<string, number>();
  const nextTurn = pacer(timer);
  const read = async (type: string, attempt = 1): Promise<string> => {
    await nextTurn();
    const response = await getProducts(access, type);
    const { ok, status } = response;
    const text = await response.text();
    if (ok) return text;
    const isTemporary = status === 429 || status >= 500 || text.includes('ThrottlingException');
    if (!isTemporary || attempt === MAX_ATTEMPTS) throw new Error(refusal(status, text));
    await timer.sleep(INTERVAL_MS * 2 ** attempt);
    return read(type, attempt + 1);
  };
  try {
    await inParallel(
      [...new Set(types)],
      async (type) => {
        const price = priceIn(await read(type));
        if (price !== null) prices.set(type, price);
      },
      { atOnce: AT_ONCE },
    );
  } catch (error) {
    const why = messageOf(error);
    return { prices, problem: `cannot read the AWS Price List: ${why}` };
  }
  const missing = types.filter((type) => !prices.has(type));
  return {
    prices,
    problem:
      missing.length === 0
        ? null
        : `the AWS Price List has no unambiguous price of ${[...new Set(missing)].join(', ')}`,
  };
}

/** Selects the standard price of an instance type: Linux without extra software, shared tenancy, no reservation. */
function filtersOf(type: string, region: string): object[] {
  const fields = {
    instanceType: type,
    regionCode: region,
    operatingSystem: 'Linux',
    tenancy: 'Shared',
    preInstalledSw: 'NA',
    capacitystatus: 'Used',
    licenseModel: 'No License required',
    marketoption: 'OnDemand',
  };
  return Object.entries(fields).map(([Field, Value]) => ({ Type: 'TERM_MATCH', Field, Value }));
}

function getProducts({ region, credentials, endpoint = ENDPOINT }: PriceListAccess, type: string): Promise<Response> {
  const url = new URL(endpoint);
  const body = JSON.stringify({
    ServiceCode: 'AmazonEC2',
    FormatVersion: 'aws_v1',
    Filters: filtersOf(type, region),
    MaxResults: 10,
  });
  const headers = { 'content-type': 'application/x-amz-json-1.1', 'x-amz-target': TARGET };
  const signal = AbortSignal.timeout(ANSWER_MS);
  const call = { service: 'pricing', region: REGION, credentials, url, headers, body, signal };
  return signedCall(call).catch((error: unknown) => {
    throw new Error(`no answer from ${url.host} (${reasonOf(error)})`);
  });
}

function reasonOf(error: unknown): string {
  const { code, name } = error as { readonly code?: unknown; readonly name?: unknown };
  return typeof code === 'string' ? code : String(name);
}

function refusal(status: number, text: string): string {
  const parsed = z.object({ __type: z.string() }).safeParse(jsonIn(text));
  const code = parsed.success ? (parsed.data.__type.split('#').at(-1) ?? '') : '';
  if (/^AccessDenied/.test(code) || status === 403) return 'the credentials lack the permission pricing:GetProducts';
  return `the response was ${status}${code === '' ? '' : ` (${code})`}`;
}

const answer = z.object({ PriceList: z.array(z.string()).max(100) });
const product = z.object({
  terms: z.object({
    OnDemand: z.record(
      z.string(),
      z.object({
        priceDimensions: z.record(
          z.string(),
          z.object({ unit: z.string(), pricePerUnit: z.object({ USD: z.string().optional() }) }),
        ),
      }),
    ),
  }),
});

/** In USD per hour. Null: there is no price, or several different prices. */
export function priceIn(text: string): number | null {
  const parsed = answer.safeParse(jsonIn(text));
  if (!parsed.success) return null;
  const prices = parsed.data.PriceList.flatMap((entry) => {
    const one = product.safeParse(jsonIn(entry));
    if (!one.success) return [];
    return Object.values(one.data.terms.OnDemand)
      .flatMap(({ priceDimensions }) => Object.values(priceDimensions))
      .filter(({ unit }) => unit === 'Hrs')
      .map(({ pricePerUnit }) => Number(pricePerUnit.USD))
      .filter((usd) => usd > 0 && usd < 10_000);
  });
  const [first] = prices;
  return first !== undefined && prices.every((usd) => usd === first) ? first : null;
}
