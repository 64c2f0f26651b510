import { execFile } from 'node:child_process';
import { request } from 'node:http';
import { endianness } from 'node:os';
import { promisify } from 'node:util';
import { type MonoMs, monoMs, wallMs } from '@synkti/core/time';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { createFleet } from '../../src/ec2/model/fleet.ts';
import { interrupt, recommendRebalance, scheduleMaintenance } from '../../src/ec2/model/life.ts';
import { CredentialIssuer } from '../../src/imds/credentials.ts';
import { endOf, Imds, userIn } from '../../src/imds/server.ts';
import { imdsTree } from '../../src/imds/view.ts';
import { fleetRequest, world } from '../ec2/world.ts';

const at = world();
const [first] = createFleet(at.model, fleetRequest(at, undefined), at.ctx()).Instances;
const instanceId = first?.InstanceIds?.[0] ?? '';
const issuer = new CredentialIssuer(3_600_000);
const roleArn = 'arn:aws:iam::123456789012:role/node';
let imds: Imds;
let busy = false;
let enabled = true;

const record = () => {
  const known = at.model.instances.get(instanceId)?.record;
  if (known === undefined) throw new Error('gone');
  return known;
};

beforeAll(async () => {
  imds = await Imds.start({
    host: '127.0.0.1',
    port: 0,
    tree: () =>
      enabled
        ? imdsTree({
            record: record(),
            options: at.model.options,
            role: {
              name: 'node',
              credentials: () =>
                issuer.issue(instanceId, { kind: 'node', instanceId, roleArn }, wallMs(at.ctx().wallMs)),
            },
          })
        : null,
    interruption: () => ({ busy, delayMs: 0 }),
    now: (): MonoMs => monoMs(at.now),
  });
});

afterAll(() => imds.close());

const put = (headers: Record<string, string>) => fetch(`${imds.url}/latest/api/token`, { method: 'PUT', headers });
const TTL = 'x-aws-ec2-metadata-token-ttl-seconds';
const token = async () => (await put({ [TTL]: '60' })).text();
const get = async (path: string, withToken?: string) => {
  const response = await fetch(`${imds.url}/latest/${path}`, {
    headers: { 'x-aws-ec2-metadata-token': withToken ?? (await token()) },
  });
  return { status: response.status, body: await response.text() };
};

describe('tokens', () => {
  test.each(['', '0', '21601', '-1', 'x', '1.5'])('are rejected with a TTL of "%s"', async (ttl) => {
    expect((await put(ttl === '' ? {} : { [TTL]: ttl })).status).toBe(400);
  });

  test('are required, and expire', async () => {
    const response = await put({ [TTL]: '60' });
    expect(response.headers.get(TTL)).toBe('60');
    const given = await response.text();
    expect((await get('meta-data/instance-id', given)).body).toBe(instanceId);
    at.now += 60_000;
    expect((await get('meta-data/instance-id', given)).status).toBe(401);
    expect((await get('meta-data/instance-id', 'made-up')).status).toBe(401);
    expect((await fetch(`${imds.url}/latest/meta-data/instance-id`)).status).toBe(401);
  });

  test('are not available to web pages', async () => {
    const answer = (headers: Record<string, string>): Promise<number | undefined> =>
      new Promise((resolve, reject) => {
        const options = { method: 'PUT', headers: { [TTL]: '60', ...headers } };
        const sent = request(`${imds.url}/latest/api/token`, options, ({ statusCode }) => resolve(statusCode));
        sent.on('error', reject).end();
      });
    expect(await answer({})).toBe(200);
    expect(await answer({ host: 'evil.example' })).toBe(403);
    expect(await answer({ origin: 'http://evil.example' })).toBe(403);
    expect(await answer({ 'sec-fetch-site': 'same-origin' })).toBe(403);
  });

  const isRoot = process.platform === 'linux' && process.getuid?.() === 0;
  if (isRoot)
    test('are not available to other users of this computer', async () => {
      const ask = async (uid: number): Promise<string> => {
        const program = `process.setuid(${uid});
        fetch('${imds.url}/latest/api/token', { method: 'PUT', headers: { '${TTL}': '60' } })
          .then(({ status }) => process.stdout.write(String(status)))`;
        return (await promisify(execFile)(process.execPath, ['-e', program])).stdout;
      };
      expect(await ask(0)).toBe('200');
      expect(await ask(65_534)).toBe('403');
    });

  test("identify the owner of a connection from the system's table", () => {
    const table = `  sl  local_address rem_address   st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode
   7: 0100007F:B06D 0A02467F:053A 01 00000000:00000000 00:00000000 00000000  1000        0 194830 3 00 20 4 33 11 -1
   8: 0A02467F:053A 0100007F:B06D 01 00000000:00000000 02:0000002D 00000000   501        0 195807 2 00 20 4 30 11 -1
`;
    expect(userIn(table, '0100007F:B06D', '0A02467F:053A')).toBe(1000);
    expect(userIn(table, '0A02467F:053A', '0100007F:B06D')).toBe(501);
    expect(userIn(table, '0100007F:B06E', '0A02467F:053A')).toBeNull();
    expect(endOf('127.70.2.10', 1338)).toBe(endianness() === 'LE' ? '0A02467F:053A' : '7F46020A:053A');
  });

  test('are not available to proxies, or when IMDS is disabled', async () => {
    expect((await put({ [TTL]: '60', 'x-forwarded-for': '10.0.0.1' })).status).toBe(403);
    enabled = false;
    expect((await put({ [TTL]: '60' })).status).toBe(403);
    enabled = true;
    busy = true;
    expect((await put({ [TTL]: '60' })).status).toBe(503);
    busy = false;
    expect((await fetch(`${imds.url}/latest/meta-data/`, { method: 'POST' })).status).toBe(405);
  });
});

describe('metadata', () => {
  test('describes the instance', async () => {
    expect((await get('')).body).toBe('dynamic/\nmeta-data/');
    expect((await get('meta-data/placement')).body).toBe('availability-zone\nregion');
    expect((await get('meta-data/placement/availability-zone')).body).toBe('us-east-1a');
    expect((await get('meta-data/local-ipv4')).body).toBe(record().privateIp);
    expect((await get('meta-data/mac')).body).toMatch(/^([0-9a-f]{2}:){5}[0-9a-f]{2}$/);
    expect((await get('meta-data/instance-life-cycle')).body).toBe('spot');
    expect((await get('meta-data/tags/instance')).body.split('\n')).toContain('slot');
    expect((await get('meta-data/tags/instance/slot')).body).toBe('3');
    expect((await get('meta-data/tags/instance/aws%3Aec2%3Afleet-id')).body).toMatch(/^fleet-/);
    expect(JSON.parse((await get('dynamic/instance-identity/document')).body)).toMatchObject({ instanceId });
    for (const path of [
      'meta-data/none',
      'meta-data/mac/x',
      '../etc',
      'meta-data/__proto__',
      'meta-data/constructor',
    ]) {
      expect((await get(path)).status).toBe(404);
    }
    expect((await get('meta-data/%zz')).status).toBe(400);
  });

  test('returns 404 with an HTML page before the notice', async () => {
    const before = await get('meta-data/spot/instance-action');
    expect(before).toMatchObject({ status: 404, body: expect.stringContaining('<html') });
    expect((await get('meta-data/events/recommendations/rebalance')).status).toBe(404);
    expect((await get('meta-data/events/maintenance/scheduled')).body).toBe('[]');

    recommendRebalance(at.model, instanceId, at.ctx());
    const { body } = await get('meta-data/events/recommendations/rebalance');
    expect(JSON.parse(body)).toEqual({ noticeTime: '2026-01-17T10:01:00Z' });

    const NotBefore = new Date('2026-01-21T09:00:43Z');
    scheduleMaintenance(at.model, instanceId, { Code: 'system-reboot', NotBefore, NotAfter: NotBefore }, at.ctx());
    expect(JSON.parse((await get('meta-data/events/maintenance/scheduled')).body)).toMatchObject([
      { NotBefore: '21 Jan 2026 09:00:43 GMT', Code: 'system-reboot', State: 'active' },
    ]);

    interrupt(at.model, instanceId, { noticeMs: 120_000, announce: 'imds' }, at.ctx());
    expect(JSON.parse((await get('meta-data/spot/instance-action')).body)).toEqual({
      action: 'terminate',
      time: '2026-01-17T10:03:00Z',
    });
    expect((await get('meta-data/spot/termination-time')).body).toBe('2026-01-17T10:03:00Z');
  });

  test('omits a notice that EC2 does not publish here', () => {
    const other = world();
    const id =
      createFleet(other.model, fleetRequest(other, undefined), other.ctx()).Instances[0]?.InstanceIds?.[0] ?? '';
    interrupt(other.model, id, { noticeMs: 1, announce: 'event' }, other.ctx());
    const hidden = other.model.instances.get(id)?.record;
    const tree = hidden && imdsTree({ record: hidden, options: other.model.options, role: null });
    expect(tree?.['meta-data']).not.toHaveProperty('spot');
    expect(tree?.['meta-data']).not.toHaveProperty('iam');
  });
});

describe('role credentials', () => {
  test('are rotated, identified, and expire', async () => {
    expect((await get('meta-data/iam/security-credentials/')).body).toBe('node');
    const fetchKeys = async () => JSON.parse((await get('meta-data/iam/security-credentials/node')).body);
    const old = await fetchKeys();
    expect(old).toMatchObject({ Code: 'Success', Type: 'AWS-HMAC' });
    expect(issuer.keyOf(old.AccessKeyId, old.Token, at.ctx().wallMs)).toEqual({
      secretAccessKey: old.SecretAccessKey,
      principal: { kind: 'node', instanceId, roleArn },
    });
    expect(() => issuer.keyOf(old.AccessKeyId, null, at.ctx().wallMs)).toThrow(/token/);
    at.now += 3_600_000 - 5 * 60_000;
    expect((await fetchKeys()).AccessKeyId).not.toBe(old.AccessKeyId);
    expect(issuer.keyOf(old.AccessKeyId, old.Token, at.ctx().wallMs)).not.toBeNull();
    at.now += 5 * 60_000;
    expect(() => issuer.keyOf(old.AccessKeyId, old.Token, at.ctx().wallMs)).toThrow(/expired/);
    expect(issuer.keyOf('AKIDSTRANGER', null, at.ctx().wallMs)).toBeNull();
  });
});
