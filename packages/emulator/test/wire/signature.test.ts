import { type WallMs, wallMs } from '@synkti/core/time';
import { describe, expect, it } from 'vitest';
import { decodeAwsChunked } from '../../src/wire/body.ts';
import { readSignature } from '../../src/wire/credentials.ts';
import { type SignedRequest, verifyRequest } from '../../src/wire/signature.ts';
import { presignedUrl, signedHeaders, type ToSign } from '../sign.ts';

const NOW = wallMs(Date.UTC(2026, 0, 17, 9, 30));
const KEYS = { accessKeyId: 'AKIATEST', secretAccessKey: 'secret' };
const BASE: ToSign = { url: 'http://127.0.0.1:4566/', service: 'ec2', keys: KEYS, at: new Date(NOW) };

/** Returns a request as the server receives it. */
async function signed(options: Partial<ToSign>): Promise<SignedRequest> {
  const all = { ...BASE, ...options };
  const { method = 'POST', body = '', query = {} } = all;
  const search = new URLSearchParams(query).toString().replaceAll('+', '%20');
  const headers = await signedHeaders({ ...all, method, body });
  return { method, path: new URL(all.url).pathname, search, headers, body: Buffer.from(body) };
}

function verify(request: SignedRequest, secret = 'secret', now: WallMs = NOW): void {
  verifyRequest(request, readSignature(request.headers, new URLSearchParams(request.search)), secret, now);
}

describe('verifyRequest', () => {
  it("accepts the SDK's signatures for all kinds of paths and queries", async () => {
    verify(await signed({ body: 'Action=DescribeInstances' }));
    verify(await signed({ service: 'lambda', url: `${BASE.url}2015-03-31/functions/arn%3Aaws%3A1/invocations` }));
    const query = { 'list-type': '2', prefix: "a b/ü*'()!+&=", delimiter: '', 'X-a': '1', a: '2' };
    verify(await signed({ service: 's3', method: 'GET', url: `${BASE.url}bucket/a%20b/%C3%BC%2B%27`, query }));
    verify(await signed({ headers: { 'x-amz-meta-note': '  two   blanks ' } }));
  });

  it('rejects a request when a signed part was changed', async () => {
    const request = await signed({
      service: 's3',
      method: 'PUT',
      url: `${BASE.url}bucket/key`,
      body: 'data',
      query: { a: '1' },
    });
    verify(request);
    const changes: readonly Partial<SignedRequest>[] = [
      { method: 'DELETE' },
      { path: '/bucket/other' },
      { search: 'a=2' },
      { search: 'a=1&b' },
      { body: Buffer.from('date') },
      { headers: { ...request.headers, host: 'localhost:4566' } },
      { headers: { ...request.headers, 'x-amz-acl': 'public-read' } },
      { headers: { ...request.headers, 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' } },
    ];
    for (const change of changes) expect(() => verify({ ...request, ...change }), JSON.stringify(change)).toThrow();
    expect(() => verify(request, 'guess')).toThrow(/does not match/);
  });

  it('ignores a payload hash header when the service is not S3', async () => {
    const headers = { 'x-amz-content-sha256': 'UNSIGNED-PAYLOAD' };
    const request = await signed({ body: 'Action=A', headers });
    expect(() => verify(request)).toThrow(/validate the provided access credentials/);
  });

  it.each([
    ['ec2', 5, 'RequestExpired'],
    ['ssm', 5, 'InvalidSignatureException'],
    ['sts', 5, 'SignatureDoesNotMatch'],
    ['s3', 15, 'RequestTimeTooSkewed'],
  ])('checks the clock of a client of %s that differs by %i minutes', async (service, minutes, code) => {
    const request = await signed({ service });
    for (const sign of [1, -1]) {
      const at = (ms: number): WallMs => wallMs(NOW + sign * ms);
      verify(request, 'secret', at(minutes * 60_000));
      expect(() => verify(request, 'secret', at(minutes * 60_000 + 1))).toThrow(expect.objectContaining({ code }));
    }
  });

  it('accepts a presigned URL until it expires', async () => {
    const url = new URL(
      await presignedUrl({ ...BASE, service: 's3', method: 'GET', url: `${BASE.url}bucket/key` }, 3_600),
    );
    const request = {
      method: 'GET',
      path: url.pathname,
      search: url.search.slice(1),
      headers: { host: url.host },
      body: Buffer.alloc(0),
    };
    verify(request, 'secret', wallMs(NOW + 3_600_000));
    expect(() => verify(request, 'secret', wallMs(NOW + 3_600_001))).toThrow('Request has expired');
    const longer = request.search.replace('Expires=3600', 'Expires=7200');
    expect(() => verify({ ...request, search: longer })).toThrow(/does not match/);
    expect(() => verify({ ...request, path: '/bucket/other' })).toThrow(/does not match/);
  });
});

/** The example in AWS's documentation: https://docs.aws.amazon.com/AmazonS3/latest/API/sigv4-streaming.html */
describe('signed chunks', () => {
  const secret = 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY';
  const at = wallMs(Date.UTC(2013, 4, 24));
  const names =
    'content-encoding;content-length;host;x-amz-content-sha256;x-amz-date;x-amz-decoded-content-length;x-amz-storage-class';
  const signedHead = {
    host: 's3.amazonaws.com',
    'x-amz-date': '20130524T000000Z',
    'x-amz-storage-class': 'REDUCED_REDUNDANCY',
    'x-amz-content-sha256': 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD',
    'content-encoding': 'aws-chunked',
    'x-amz-decoded-content-length': '66560',
    'content-length': '66824',
    authorization: `AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,SignedHeaders=${names},Signature=4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9`,
  };
  const chunk = (data: string, signature: string): string =>
    `${data.length.toString(16)};chunk-signature=${signature}\r\n${data}\r\n`;
  const chunks = [
    chunk('a'.repeat(65_536), 'ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648'),
    chunk('a'.repeat(1_024), '0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497'),
    chunk('', 'b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9'),
  ];
  const decode = (text: string, headers: Readonly<Record<string, string>> = signedHead): number => {
    const body = Buffer.from(text);
    const request = { method: 'PUT', path: '/examplebucket/chunkObject.txt', search: '', headers, body };
    const verifier = verifyRequest(request, readSignature(headers, new URLSearchParams()), secret, at);
    expect(verifier).not.toBeNull();
    return decodeAwsChunked(body, 66_560, verifier).body.length;
  };

  it("match the example in AWS's documentation", () => {
    expect(decode(chunks.join(''))).toBe(66_560);
  });

  it('are rejected when one was changed, moved, or has no signature', () => {
    const [first = '', second = '', last = ''] = chunks;
    expect(() => decode(first.replace('aaaa\r\n', 'aaab\r\n') + second + last)).toThrow(/does not match/);
    expect(() => decode(second + first + last)).toThrow(/does not match/);
    expect(() => decode(first + second + last.replace(/;.*/, ''))).toThrow(/does not match/);
  });

  it('can end with signed trailing headers', () => {
    const trailer = 'x-amz-checksum-crc32c:sOO8/Q==\r\n';
    const signature = 'x-amz-trailer-signature:d81f82fc3505edab99d459891051a732e8730629a2e4a59689829ca17fe2e435\r\n';
    const { 'content-length': _, authorization, ...others } = signedHead;
    const withTrailer = {
      ...others,
      'x-amz-content-sha256': 'STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER',
      'x-amz-trailer': 'x-amz-checksum-crc32c',
      authorization: authorization
        .replace('content-length;', '')
        .replace('storage-class,', 'storage-class;x-amz-trailer,')
        .replace(/Signature=.*/, 'Signature=106e2a8a18243abcf37539882f36619c00e2dfc72633413f02d3b74544bfeb8e'),
    };
    const body = [
      chunk('a'.repeat(65_536), 'b474d8862b1487a5145d686f57f013e54db672cee1c953b3010fb58501ef5aa2'),
      chunk('a'.repeat(1_024), '1c1344b170168f8e65b41376b44b20fe354e373826ccbbe2c1d40a8cae51e5c7'),
      '0;chunk-signature=2ca2aba2005185cf7159c6277faf83795951dd77a3a99e6e65d5c9f85863f992\r\n',
    ].join('');
    expect(decode(`${body}${trailer}${signature}\r\n`, withTrailer)).toBe(66_560);
    expect(() => decode(`${body}${trailer.replace('sOO8', 'sOO9')}${signature}\r\n`, withTrailer)).toThrow(/not match/);
    expect(() => decode(`${body}${trailer}\r\n`, withTrailer)).toThrow(/not match/);
  });
});
