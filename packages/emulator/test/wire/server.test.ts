import { request as httpRequest, type IncomingMessage } from 'node:http';
import { connect } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { z } from 'zod';
import { throttleError } from '../../src/faults/injector.ts';
import { AwsError } from '../../src/wire/error.ts';
import { jsonAction, jsonService } from '../../src/wire/json-service.ts';
import { type QueryAction, queryService } from '../../src/wire/query-service.ts';
import { type Endpoint, startEndpoint, virtualHostBucket } from '../../src/wire/server.ts';
import type { Service, WireRequest } from '../../src/wire/service.ts';
import { anyUser, TEST_KEYS } from '../endpoint.ts';
import { presignedUrl, signedFetch, signedHeaders, type ToSign } from '../sign.ts';

let endpoint: Endpoint;
let last: WireRequest | null = null;
let throttled = false;
let lost = false;

const echo: Service = {
  name: 's3',
  actionOf: () => 'Echo',
  handle: (request) => {
    last = request;
    return { status: 200, body: request.body };
  },
  error: (status, code, message) => ({ status, body: `<Error><Code>${code}</Code>${message}</Error>` }),
};

beforeAll(async () => {
  endpoint = await startEndpoint({
    host: '127.0.0.1',
    port: 0,
    maxBodyBytes: 1024,
    services: [
      echo,
      queryService({
        name: 'ec2',
        protocol: 'ec2',
        namespace: 'urn:ec2',
        actions: new Map<string, QueryAction>([
          [
            'Do',
            (params) => {
              const name = params.string('Name');
              params.refuseUnread();
              return { name };
            },
          ],
          [
            'Break',
            () => {
              throw new Error('a bug');
            },
          ],
        ]),
      }),
      queryService({
        name: 'elasticloadbalancing',
        protocol: 'query',
        namespace: 'urn:elb',
        actions: new Map([['Do', () => ({ a: 1 })]]),
      }),
      jsonService({
        name: 'ssm',
        targetPrefix: 'Ssm',
        actions: { Do: jsonAction({ A: z.string() }, ({ A }) => ({ A })) },
      }),
    ],
    keyOf: (accessKeyId) => {
      if (accessKeyId === 'OLD') throw new AwsError('ExpiredToken', 'expired');
      return accessKeyId === 'STRANGER' ? null : anyUser(accessKeyId);
    },
    faults: { refuse: (service) => (throttled ? throttleError(service) : null), loseReply: () => lost },
  });
});

afterAll(() => endpoint.close());

/** Sends a valid call; unsigned when `service` is null. */
async function call(service: string | null, options: Partial<ToSign> = {}, path = '/'): Promise<Response> {
  const { method = 'POST', body = '' } = options;
  const request = { url: endpoint.url + path, service: service ?? '', keys: TEST_KEYS, method, ...options, body };
  return service === null
    ? fetch(request.url, { method, headers: { ...options.headers }, body })
    : signedFetch(request);
}

/** Sends a signed call with another Host header, and with headers that a browser adds after the signature. */
async function callAs(
  host: string,
  path = '/',
  added: Readonly<Record<string, string>> = {},
): Promise<IncomingMessage> {
  const url = endpoint.url + path;
  const headers = await signedHeaders({ url, service: 's3', keys: TEST_KEYS, method: 'GET', headers: { host } });
  return new Promise((resolve, reject) => {
    const sent = httpRequest(url, { headers: { ...headers, ...added } }, (response) => resolve(response.resume()));
    sent.on('error', reject).end();
  });
}

describe('routing', () => {
  test('uses the service in the signature', async () => {
    const unknown = await call('dynamodb', { headers: { 'x-amz-target': 'D.Get' }, body: '{}' });
    expect(await unknown.json()).toMatchObject({ __type: 'UnknownService' });
    expect((await call('s3', { keys: { ...TEST_KEYS, accessKeyId: 'OLD' } })).status).toBe(400);
    const url = await presignedUrl({ url: `${endpoint.url}/b/k`, service: 's3', keys: TEST_KEYS, method: 'GET' }, 60);
    expect((await fetch(url)).status).toBe(200);
    expect(last).toMatchObject({ service: 's3', path: '/b/k', principal: { kind: 'user', accessKeyId: 'AKIATEST' } });
  });

  test('moves a bucket in the host name to the path', async () => {
    expect(virtualHostBucket('my.bucket.localhost:4566')).toBe('my.bucket');
    expect(virtualHostBucket('bucket.s3.us-east-1.amazonaws.com')).toBeNull();
    expect(virtualHostBucket('127.0.0.1:4566')).toBeNull();
    expect(virtualHostBucket('localhost:4566')).toBeNull();
    const { statusCode } = await callAs('my-bucket.localhost', '/key');
    expect(statusCode).toBe(200);
    expect(last?.path).toBe('/my-bucket/key');
  });
});

describe('unauthorized callers', () => {
  test('include web pages with any host name and any headers of a browser', async () => {
    const { port } = endpoint;
    last = null;
    for (const host of [
      'evil.example',
      `evil.example:${port}`,
      '127.0.0.1.evil.example',
      'bucket.s3.amazonaws.com',
      '172.17.0.1.evil.example',
      '',
    ]) {
      expect((await callAs(host)).statusCode).toBe(403);
    }
    const local = `127.0.0.1:${port}`;
    for (const [name, value] of [
      ['origin', 'http://evil.example'],
      ['origin', 'null'],
      ['origin', `http://${local}`],
      ['sec-fetch-site', 'cross-site'],
      ['sec-fetch-site', 'same-origin'],
      ['sec-fetch-site', 'none'],
    ] as const) {
      expect((await callAs(local, '/', { [name]: value })).statusCode).toBe(403);
    }
    expect(last).toBeNull();
    for (const host of [local, `localhost:${port}`, '127.64.0.9', `[::1]:${port}`, '172.17.0.1:40000']) {
      expect((await callAs(host)).statusCode).toBe(200);
    }
  });

  test('include all without a secret key of this run', async () => {
    last = null;
    expect(await (await call(null)).text()).toContain('<Code>MissingAuthenticationToken</Code>');
    const malformed = await call(null, { headers: { authorization: 'AWS4-HMAC-SHA256 Credential=a/b' } });
    expect(await malformed.text()).toContain('IncompleteSignature');
    const stranger = { ...TEST_KEYS, accessKeyId: 'STRANGER' };
    const guessed = { ...TEST_KEYS, secretAccessKey: 'guessed' };
    const headers = { 'x-amz-target': 'Ssm.Do' };
    for (const [service, unknown, wrong] of [
      ['s3', 'InvalidAccessKeyId', 'SignatureDoesNotMatch'],
      ['ec2', 'AuthFailure', 'AuthFailure'],
      ['ssm', 'UnrecognizedClientException', 'InvalidSignatureException'],
      ['elasticloadbalancing', 'InvalidClientTokenId', 'SignatureDoesNotMatch'],
    ] as const) {
      expect(await (await call(service, { keys: stranger, headers })).text()).toContain(unknown);
      expect(await (await call(service, { keys: guessed, headers })).text()).toContain(wrong);
    }
    expect(last).toBeNull();
  });
});

describe('protocols', () => {
  test('have their own formats for responses and errors', async () => {
    const ok = await (await call('ec2', { body: 'Action=Do&Version=x&Name=%26' })).text();
    expect(ok).toMatch(
      /<DoResponse xmlns="urn:ec2"><requestId>[0-9a-f-]{36}<\/requestId><name>&amp;<\/name><\/DoResponse>/,
    );
    expect(await (await call('ec2', { body: 'Action=Do&Name=a&Extra.1.B=c' })).text()).toMatch(
      /<Response><Errors><Error><Code>NotSupportedByEmulator<\/Code><Message>The emulator does not support the parameter Extra.1.B/,
    );
    expect(await (await call('ec2', { body: 'Action=Nothing' })).text()).toContain('<Code>InvalidAction</Code>');
    expect(await (await call('elasticloadbalancing', { body: 'Action=Do' })).text()).toMatch(
      /<DoResponse xmlns="urn:elb"><DoResult><a>1<\/a><\/DoResult><ResponseMetadata><RequestId>/,
    );
    const json = (body: string) => call('ssm', { headers: { 'x-amz-target': 'Ssm.Do' }, body });
    expect(await (await json('{"A":"x"}')).json()).toEqual({ A: 'x' });
    expect(await (await json('{"A":"x","B":1}')).json()).toMatchObject({ __type: 'NotSupportedByEmulator' });
    expect(await (await json('{"A":1}')).json()).toMatchObject({ __type: 'ValidationException' });
    expect(await (await json('{')).json()).toMatchObject({ __type: 'SerializationException' });
  });

  test('return an error after a bug in a service', async () => {
    const response = await call('ec2', { body: 'Action=Break' });
    expect(response.status).toBe(500);
    expect(await response.text()).toContain('<Code>InternalFailure</Code>');
  });

  test('throttling', async () => {
    throttled = true;
    try {
      const ec2 = await call('ec2', { body: 'Action=Do&Name=a' });
      expect(ec2.status).toBe(503);
      expect(await ec2.text()).toContain('<Code>RequestLimitExceeded</Code>');
      expect(await (await call('elasticloadbalancing', { body: 'Action=Do' })).text()).toContain(
        '<Code>Throttling</Code>',
      );
      expect(await (await call('s3')).text()).toContain('SlowDown');
      const ssm = await call('ssm', { headers: { 'x-amz-target': 'Ssm.Do' }, body: '{"A":"x"}' });
      expect(await ssm.json()).toMatchObject({ __type: 'ThrottlingException' });
    } finally {
      throttled = false;
    }
    expect(endpoint.history.counts()).toContainEqual(
      expect.objectContaining({ service: 'ec2', action: 'Do', code: 'RequestLimitExceeded' }),
    );
  });

  test('can lose a response after the call was processed', async () => {
    lost = true;
    last = null;
    await expect(call('s3', { body: 'x' })).rejects.toThrow();
    lost = false;
    expect(last).not.toBeNull();
    expect(endpoint.history.counts()).toContainEqual(expect.objectContaining({ service: 's3', code: 'ReplyLost' }));
  });
});

describe('bodies', () => {
  test('are freed of aws-chunked framing, and trailers become headers', async () => {
    const body = '5\r\nhello\r\n6\r\n world\r\n0\r\nx-amz-checksum-crc32:AAAA\r\n\r\n';
    const headers = {
      'content-encoding': 'aws-chunked',
      'x-amz-content-sha256': 'STREAMING-UNSIGNED-PAYLOAD-TRAILER',
      'x-amz-decoded-content-length': '11',
    };
    expect(await (await call('s3', { body, headers })).text()).toBe('hello world');
    expect(last?.headers['x-amz-checksum-crc32']).toBe('AAAA');
    expect(last?.headers['content-encoding']).toBeUndefined();
    for (const broken of ['5\r\nhel', 'zz\r\n', '5\r\nhelloXX0\r\n\r\n', '4\r\nhell\r\n0\r\n\r\n']) {
      const response = await call('s3', { body: broken, headers });
      expect(await response.text()).toContain('<Code>IncompleteBody</Code>');
    }
  });

  test('have a maximum size', async () => {
    const response = await call('s3', { body: 'x'.repeat(1025) });
    expect(response.status).toBe(413);
  });

  test('close only the connection with invalid data', async () => {
    const socket = connect(endpoint.port, '127.0.0.1');
    socket.end('\u0000\u0001garbage\r\n\r\n');
    await text(socket).catch(() => '');
    expect((await call('s3', { body: 'still here' })).status).toBe(200);
  });
});
