import { type Call, type Reply, type ScriptedAws, startScriptedAws } from '@synkti/aws/test/scripted-aws';
import { afterEach, describe, expect, it } from 'vitest';
import { priceIn, readPriceList } from '../../src/savings/price-list.ts';

/** A product of the price list, reduced to the fields that are read. */
const product = (...usd: string[]): string =>
  JSON.stringify({
    product: { productFamily: 'Compute Instance', attributes: { instanceType: 'm7g.large' } },
    terms: {
      OnDemand: {
        'SKU.TERM': {
          priceDimensions: Object.fromEntries(
            usd.map((price, i) => [`SKU.TERM.${i}`, { unit: 'Hrs', pricePerUnit: { USD: price } }]),
          ),
        },
      },
    },
  });

const listOf = (...products: string[]): string => JSON.stringify({ FormatVersion: 'aws_v1', PriceList: products });

let aws: ScriptedAws | null = null;

afterEach(async () => {
  await aws?.close();
  aws = null;
});

let nowMs = 0;
const timer = {
  now: () => nowMs,
  sleep: async (ms: number) => {
    nowMs += ms;
  },
};
const THROTTLED = { status: 400, body: '{"__type":"ThrottlingException"}' };

async function ask(script: (call: Call) => Reply, types: readonly string[], region = 'eu-central-1') {
  aws = await startScriptedAws(script);
  const credentials = async () => ({ accessKeyId: 'AKIDEXAMPLE', secretAccessKey: 'secret', sessionToken: 'token' });
  return readPriceList({ region, credentials, endpoint: aws.endpoint }, types, timer);
}

describe('readPriceList', () => {
  it('sends a signed request for each instance type', async () => {
    const list = await ask(() => ({ body: listOf(product('0.0976000000')) }), ['m7g.large', 'm7g.large']);
    expect(list).toEqual({ prices: new Map([['m7g.large', 0.0976]]), problem: null });
    const [call, ...more] = aws?.calls ?? [];
    expect(more).toEqual([]);
    expect(call).toMatchObject({ service: 'pricing', action: 'GetProducts' });
    expect(call?.headers['x-amz-security-token']).toBe('token');
    expect(call?.headers.authorization).toMatch(
      /^AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE\/\d{8}\/us-east-1\/pricing\/aws4_request, SignedHeaders=[a-z0-9;-]*x-amz-target, Signature=[0-9a-f]{64}$/,
    );
    const { ServiceCode, Filters } = JSON.parse(call?.body ?? '{}');
    expect(ServiceCode).toBe('AmazonEC2');
    expect(Filters).toContainEqual({ Type: 'TERM_MATCH', Field: 'regionCode', Value: 'eu-central-1' });
    expect(Filters).toContainEqual({ Type: 'TERM_MATCH', Field: 'instanceType', Value: 'm7g.large' });
  });

  it('reads the prices of all instance types of a large spec, within the rate limit', async () => {
    const types = Array.from({ length: 61 }, (_, i) => `m${i}.large`);
    const startMs = nowMs;
    let calls = 0;
    const limited = () => (++calls > 10 + (nowMs - startMs) / 200 ? THROTTLED : { body: listOf(product('1')) });
    const { prices, problem } = await ask(limited, types);
    expect([prices.size, problem, calls]).toEqual([61, null, 61]);
    expect(nowMs - startMs).toBeLessThan(11_000);
  });

  it.each([
    [4, null],
    [5, 'cannot read the AWS Price List: the response was 400 (ThrottlingException)'],
  ])('retries if others have used up the allowance %d times', async (refusals, problem) => {
    let calls = 0;
    const list = await ask(() => (++calls > refusals ? { body: listOf(product('1')) } : THROTTLED), ['a.b']);
    expect(list.problem).toBe(problem);
  });

  it('explains denied, failed, and incomplete responses', async () => {
    const denied = await ask(
      () => ({ status: 400, body: '{"__type":"com.amazonaws#AccessDeniedException"}' }),
      ['a.b'],
    );
    expect(denied.problem).toContain('the credentials lack the permission pricing:GetProducts');
    await aws?.close();
    const broken = await ask(() => ({ status: 500, body: 'x' }), ['a.b']);
    expect(broken.problem).toContain('the response was 500');
    await aws?.close();
    const cut = await ask(() => 'cut', ['a.b']);
    expect(cut.problem).toMatch(/no answer from 127\.0\.0\.1:\d+/);
  });

  it('names missing instance types, and sends no request in a partition without a price list', async () => {
    expect((await ask(() => ({ body: listOf() }), ['a.b'])).problem).toContain('no unambiguous price of a.b');
    await aws?.close();
    const china = await ask(() => ({ body: listOf(product('1')) }), ['a.b'], 'cn-north-1');
    expect(china.problem).toContain('cn-north-1');
    expect((await ask(() => ({ body: listOf(product('1')) }), ['a.b'], 'us-gov-west-1')).prices.size).toBe(0);
    expect(aws?.calls).toEqual([]);
  });
});

describe('priceIn', () => {
  it('returns null when there are several different prices', () => {
    expect(priceIn(listOf(product('0.1'), product('0.1000')))).toBe(0.1);
    expect(priceIn(listOf(product('0.1'), product('0.2')))).toBeNull();
    expect(priceIn(listOf(product('0')))).toBeNull();
  });

  it.each(['', '[]', '{}', '{"PriceList":["x"]}', '{"PriceList":["{}"]}'])(
    'returns null for invalid text: %s',
    (text) => {
      expect(priceIn(text)).toBeNull();
    },
  );
});
