import { once } from 'node:events';
import { mkdtempSync, rmSync, statSync } from 'node:fs';
import { get } from 'node:http';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { type Access, createRoles, type RolesOptions } from '../../roles/access.ts';
import { eventually } from '../wait.ts';

let stateDir = '';
let ends: AbortController[] = [];
let issued = 0;
beforeEach(() => {
  stateDir = mkdtempSync(join(tmpdir(), 'synkti-roles-'));
});
afterEach(() => {
  for (const end of ends) end.abort();
  ends = [];
  rmSync(stateDir, { recursive: true });
});

/** An agent with the workloads `web` and `worker`, which have roles, and `plain`, which has none. */
function startAgent(lifetimeMs = 3_600_000, more: Partial<RolesOptions> = {}) {
  const end = new AbortController();
  ends.push(end);
  const sts = { errorCode: null as string | null, skewMs: 0 };
  const logged: string[] = [];
  const wallMs = (): number => Date.now() + sts.skewMs;
  const accessOf = createRoles({
    workloads: [
      ...['web', 'worker'].map((name) => ({ name, roleArn: `arn:aws:iam::1:role/${name}` })),
      { name: 'plain' },
    ],
    instanceId: 'i-1',
    cloud: {
      async assumeRole(roleArn) {
        if (sts.errorCode !== null)
          return { ok: false, error: { kind: 'configuration', code: sts.errorCode, message: 'no' } };
        const keys = { accessKeyId: `${roleArn} ${++issued}`, secretAccessKey: 'planted', sessionToken: 'planted' };
        return { ok: true, value: { ...keys, expiresMs: wallMs() + lifetimeMs } };
      },
    },
    bridgeAddress: async () => ({ ok: true, value: '127.0.0.1' }),
    awsEndpoint: undefined,
    stateDir,
    wallMs,
    log: (_, code, fields) => void logged.push(`${code} ${JSON.stringify(fields)}`),
    shutdown: end.signal,
    ...more,
  });
  async function access(name: string, network: 'bridge' | 'host', variables = {}): Promise<Access> {
    const answer = await accessOf(name)(network, variables);
    if (!answer.ok) throw new Error(answer.error);
    return answer.value;
  }
  return { access, sts, logged, stop: () => end.abort() };
}

/** Returns the access key from the endpoint of a workload, or the status of a refusal. @param caller whose token to send */
function keyFrom({ environment }: Access, caller = environment): Promise<string | number | undefined> {
  const urlIn = (of: Access['environment']): URL =>
    new URL(
      of.AWS_CONTAINER_CREDENTIALS_FULL_URI ??
        `${of.AWS_EC2_METADATA_SERVICE_ENDPOINT}/latest/meta-data/iam/security-credentials/role`,
    );
  const { port, pathname: path } = urlIn(environment);
  const headers = { host: urlIn(caller).host, authorization: caller.AWS_CONTAINER_AUTHORIZATION_TOKEN ?? '' };
  return new Promise((resolve, reject) => {
    get({ host: '127.0.0.1', port, path, headers, agent: false }, async (response) => {
      const body = (await response.toArray()).join('');
      resolve(response.statusCode === 200 ? JSON.parse(body).AccessKeyId : response.statusCode);
    }).on('error', reject);
  });
}

it.each(['bridge', 'host'] as const)('gives each workload on the %s network only its own role', async (network) => {
  const { access } = startAgent();
  const [web, worker] = [await access('web', network), await access('worker', network)];
  expect([await keyFrom(web), await keyFrom(worker)]).toEqual([
    expect.stringContaining('role/web'),
    expect.stringContaining('role/worker'),
  ]);
  expect(await keyFrom(web, worker.environment)).toBe(403);
  expect(await access('plain', network)).toEqual({ environment: {}, hosts: [], capDrop: ['NET_RAW'] });
  expect(statSync(join(stateDir, 'roles')).mode & 0o077).toBe(0);
});

it('keeps the settings and the credentials after a restart of the agent, even without STS', async () => {
  const first = startAgent();
  const before = await first.access('web', 'bridge');
  const key = await keyFrom(before);
  first.stop();
  const second = startAgent();
  second.sts.errorCode = 'ServiceUnavailable';
  expect(await second.access('web', 'bridge')).toEqual(before);
  expect(await keyFrom(before)).toBe(key);
});

it('renews in the background, and serves the last credentials during an outage until they expire', async () => {
  const { access, sts, logged } = startAgent(60_000);
  // The first renewal is due immediately.
  const pending = access('web', 'host');
  sts.skewMs = 20_000;
  sts.errorCode = 'ServiceUnavailable';
  const web = await pending;
  const first = await keyFrom(web);
  await eventually(
    () => logged.join(),
    (text) => text.includes('credentials-not-renewed'),
  );
  expect(first).toContain('role/web');
  sts.skewMs = 61_000;
  expect(await keyFrom(web)).toBe(503);
  sts.errorCode = null;
  const before = issued;
  await eventually(
    () => issued,
    (count) => count > before,
  );
  expect(await keyFrom(web)).toBe(`arn:aws:iam::1:role/web ${issued}`);
  expect(logged.join()).not.toContain('planted');
});

it('names the trust policy if STS denies the role', async () => {
  const { access, sts } = startAgent();
  sts.errorCode = 'AccessDenied';
  await expect(access('web', 'host')).rejects.toThrow(/role\/web: AccessDenied.*trust policy/);
});

it('gives neither the token nor the credentials of a former role to a workload with a new one', async () => {
  const first = startAgent();
  const before = await first.access('web', 'host');
  first.stop();
  const second = startAgent(undefined, { workloads: [{ name: 'web', roleArn: 'arn:aws:iam::1:role/new' }] });
  const after = await second.access('web', 'host');
  expect([await keyFrom(after), await keyFrom(after, before.environment)]).toEqual([
    expect.stringContaining('role/new'),
    403,
  ]);
});

it('does not switch the metadata service of the agent off for JavaScript SDKs', async () => {
  expect((await startAgent().access('web', 'bridge')).environment).not.toHaveProperty('AWS_EC2_METADATA_DISABLED');
});

const PATH = 'AWS_CONTAINER_CREDENTIALS_RELATIVE_URI';

async function occupyPort() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const redirect = { host: '127.0.0.1', port: (server.address() as AddressInfo).port };
  onTestFinished(() => void server.close());
  return { redirect, release: () => once(server.close(), 'close') };
}

/** These tests call the port behind the redirect on loopback, and never the address itself. */
describe.each(['bridge', 'host'] as const)('the path of ECS on the %s network', (network) => {
  it('leads each workload to its own role, and keeps the other variables', async () => {
    const { redirect, release } = await occupyPort();
    await release();
    const { access } = startAgent(undefined, { redirect });
    const [web, worker] = await Promise.all([access('web', network), access('worker', network)]);
    const read = (path = '') => fetch(`http://127.0.0.1:${redirect.port}${path}`, { headers: { connection: 'close' } });
    expect(await (await read(web.environment[PATH])).json()).toMatchObject({ RoleArn: 'arn:aws:iam::1:role/web' });
    expect(await (await read(worker.environment[PATH])).text()).toContain('role/worker');
    expect((await read('/v2/credentials/guess')).status).toBe(403);
    expect(await keyFrom(web)).toContain('role/web');
    expect((await access('plain', network)).environment).toEqual({});
  });

  it('is not set without the redirect, or while another program has its port', async () => {
    expect((await startAgent().access('web', network)).environment).not.toHaveProperty(PATH);
    const { redirect, release } = await occupyPort();
    const { access, logged } = startAgent(undefined, { redirect });
    expect((await access('worker', network)).environment).not.toHaveProperty(PATH);
    expect(logged.join()).toContain('credentials-port-unavailable');
    await release();
    expect((await access('worker', network)).environment).toHaveProperty(PATH);
  });
});

it('exempts the address of ECS from a proxy that a process inherits', async () => {
  const { redirect, release } = await occupyPort();
  await release();
  const { access } = startAgent(undefined, { redirect, inherited: { http_proxy: 'http://proxy', NO_PROXY: 'db' } });
  expect((await access('web', 'host')).environment.no_proxy).toBe('db,127.0.0.1,169.254.170.2');
});

it("does not hide a container's own source of credentials", async () => {
  const { redirect, release } = await occupyPort();
  await release();
  const variables = { AWS_CONTAINER_CREDENTIALS_FULL_URI: 'http://localhost:9911' };
  const { environment } = await startAgent(undefined, { redirect }).access('web', 'bridge', variables);
  expect(environment).not.toHaveProperty(PATH);
});
