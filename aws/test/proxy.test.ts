import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server } from 'node:http';
import { type Agent, type AgentOptions, createServer as createTlsServer, get } from 'node:https';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { GetCallerIdentityCommand, STSClient } from '@aws-sdk/client-sts';
import { userClientOptions } from '@synkti/client';
import { afterEach, expect, it, onTestFinished, vi } from 'vitest';
import { rememberCall } from '../failed-call.ts';
import { failureOf } from '../failure.ts';
import { startFunction } from '../post.ts';
import { httpsAgentFor, isDirect } from '../proxy.ts';

const KEYS = { accessKeyId: 'a', secretAccessKey: 'b' };
/** The top-level domain `invalid` has no addresses, so only the proxy can reach this host. */
const ENDPOINT = 'https://aws.invalid';
/** A shared key replaces a certificate. */
const PSK = Buffer.alloc(16, 1);
const TLS = { ciphers: 'PSK+HIGH', maxVersion: 'TLSv1.2' } as const;

afterEach(() => void vi.unstubAllEnvs());

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

/** Starts a proxy that connects each request to a local port, or refuses it with a status. */
async function startProxy(answer: { readonly port: number } | { readonly status: number }, user = '') {
  const requests: IncomingMessage[] = [];
  const server = createServer().on('connect', (request, client) => {
    requests.push(request);
    client.on('error', () => {});
    if ('status' in answer) return void client.end(`HTTP/1.1 ${answer.status} No\r\n\r\n`);
    client.write('HTTP/1.1 200 OK\r\n\r\n');
    client.pipe(connect(answer.port, '127.0.0.1').on('error', () => {})).pipe(client);
  });
  const url = `http://${user}127.0.0.1:${await listen(server)}`;
  for (const name of ['HTTPS_PROXY', 'https_proxy']) vi.stubEnv(name, url);
  for (const name of ['NO_PROXY', 'no_proxy']) vi.stubEnv(name, '');
  return requests;
}

it('sends requests through one tunnel, with the password of the proxy', async () => {
  const server = createTlsServer({ ...TLS, pskCallback: () => PSK }, (request, response) => response.end(request.url));
  const requests = await startProxy({ port: await listen(server) }, 'ada:p%40ss%@');
  const client = { ...TLS, pskCallback: () => ({ psk: PSK, identity: 'test' }), checkServerIdentity: () => undefined };
  const agent = httpsAgentFor({ ...client, keepAlive: true } as AgentOptions) as Agent;
  onTestFinished(() => agent.destroy());
  for (const path of ['/first', '/second']) {
    const [response] = await once(get(`${ENDPOINT}${path}`, { agent }), 'response');
    expect(String(await response.toArray())).toBe(path);
  }
  expect(requests.map(({ url, headers }) => [url, headers['proxy-authorization']])).toEqual([
    ['aws.invalid:443', `Basic ${btoa('ada:p@ss%')}`],
  ]);
});

const callSts = (access: Partial<Parameters<typeof userClientOptions>[0]> = {}): Promise<unknown> => {
  const options = userClientOptions({ region: 'eu-west-1', endpoint: ENDPOINT, profile: null, keys: KEYS, ...access });
  return new STSClient({ ...options, maxAttempts: 1 }).send(new GetCallerIdentityCommand({}));
};

it('names the proxy and the host, but not the password, if the proxy refuses a call of a user tool', async () => {
  await startProxy({ status: 407 }, 'ada:secret@');
  await expect(callSts()).rejects.toThrow(
    /^The proxy 127.0.0.1:\d+ in HTTPS_PROXY refused the connection to aws.invalid:443 with status 407. Set a valid user/,
  );
});

it('names a proxy that is not there', async () => {
  const server = createServer();
  vi.stubEnv('https_proxy', `127.0.0.1:${await listen(server)}`);
  for (const name of ['NO_PROXY', 'no_proxy']) vi.stubEnv(name, '');
  await once(server.close(), 'close');
  await expect(callSts()).rejects.toThrow('in HTTPS_PROXY opened no connection to aws.invalid:443 (ECONNREFUSED)');
});

it('uses the proxy for calls without an SDK client', async () => {
  await startProxy({ status: 403 });
  const config = { region: 'eu-west-1', endpoint: ENDPOINT, credentials: async () => KEYS };
  await expect(startFunction(config, 'f', {}, new AbortController().signal)).rejects.toThrow('add it to NO_PROXY');
});

it('uses the proxy to get credentials from IAM Identity Center', async () => {
  const requests = await startProxy({ status: 403 });
  const home = mkdtempSync(join(tmpdir(), 'synkti-sso-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const start = 'https://start.invalid';
  const settings = `sso_start_url=${start}\nsso_region=eu-west-1\nsso_account_id=111111111111\nsso_role_name=Admin`;
  mkdirSync(join(home, '.aws/sso/cache'), { recursive: true });
  writeFileSync(join(home, '.aws/config'), `[profile company]\n${settings}\n`);
  const token = JSON.stringify({ accessToken: 'token', expiresAt: '2999-01-01T00:00:00Z' });
  writeFileSync(join(home, `.aws/sso/cache/${createHash('sha1').update(start).digest('hex')}.json`), token);
  vi.stubEnv('HOME', home);
  vi.stubEnv('AWS_CONFIG_FILE', join(home, '.aws/config'));
  vi.stubEnv('AWS_ENDPOINT_URL_SSO', 'https://sso.invalid');
  vi.stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
  vi.stubEnv('AWS_MAX_ATTEMPTS', '1');
  await expect(callSts({ profile: 'company', keys: null })).rejects.toThrow('refused the connection');
  expect(requests[0]?.url).toBe('sso.invalid:443');
});

it('explains errors of the proxy and of its certificate to the user', async () => {
  await startProxy({ status: 401 });
  const explained = (error: unknown): string | undefined => {
    rememberCall(error, { service: 'sts', action: 'GetCallerIdentity', input: {} });
    return failureOf(error, { region: 'eu-west-1', endpoint: null, profile: null })?.text;
  };
  expect(await callSts().catch(explained)).toMatch(/^The proxy .* status 401. Set a valid user and password/);
  const unknownIssuer = Object.assign(new Error('self-signed certificate'), { code: 'SELF_SIGNED_CERT_IN_CHAIN' });
  expect(explained(unknownIssuer)).toContain('set NODE_EXTRA_CA_CERTS');
});

it('rejects a proxy of another protocol', async () => {
  await startProxy({ status: 403 });
  vi.stubEnv('https_proxy', 'socks5://127.0.0.1:1080');
  await expect(callSts()).rejects.toThrow('HTTPS_PROXY is not the URL of an HTTP proxy.');
});

it.each([
  ['amazonaws.com', true],
  ['other.example, .AmazonAWS.com', true],
  ['*.eu-west-1.amazonaws.com', true],
  ['ec2.eu-west-1.amazonaws.com:443', true],
  ['*', true],
  ['ec2.eu-west-1.amazonaws.com:80', false],
  ['aws.com', false],
  [',', false],
])('decides by NO_PROXY=%s if a connection to EC2 is direct', (NO_PROXY, expected) => {
  expect(isDirect('ec2.eu-west-1.amazonaws.com', 443, { NO_PROXY })).toBe(expected);
  expect(isDirect('127.0.0.2', 443, { NO_PROXY })).toBe(true);
});
