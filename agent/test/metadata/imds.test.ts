import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { seededRng } from '@synkti/core/rng';
import { monoMs, wallMs } from '@synkti/core/time';
import * as fc from 'fast-check';
import { afterEach, describe, expect, it } from 'vitest';
import { parseIdentity, readIdentity } from '../../metadata/identity.ts';
import { createImds, type Imds } from '../../metadata/imds.ts';
import { imdsCredentials } from '../../metadata/imds-credentials.ts';
import { pollImds } from '../../metadata/imds-poller.ts';

type Handler = (request: IncomingMessage, response: ServerResponse) => void;
const closers: (() => void)[] = [];
afterEach(() => {
  for (const close of closers.splice(0)) close();
});

/** An IMDS with answers from the test, and a client with a clock from the test. */
async function scripted(handler: Handler) {
  const seen: string[] = [];
  const server = createServer((request, response) => {
    seen.push(`${request.method} ${request.url}`);
    handler(request, response);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  let now = 0;
  const imds: Imds = createImds({
    endpoint: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    timeoutMs: 500,
    clock: () => ({ nowMs: monoMs(now), wallMs: wallMs(now), rng: seededRng(1) }),
  });
  closers.push(() => {
    imds.close();
    server.close();
    server.closeAllConnections();
  });
  return {
    imds,
    seen,
    advance: (ms: number) => {
      now += ms;
    },
  };
}

/** Issues the tokens t1, t2, and so on. A GET request requires the latest token. */
function wellBehaved(paths: Readonly<Record<string, string>>): Handler {
  let tokens = 0;
  return (request, response) => {
    if (request.method === 'PUT') {
      expect(request.headers['x-aws-ec2-metadata-token-ttl-seconds']).toBe('21600');
      tokens += 1;
      response.end(`t${tokens}`);
      return;
    }
    if (request.headers['x-aws-ec2-metadata-token'] !== `t${tokens}`) {
      response.writeHead(401).end();
      return;
    }
    const body = paths[(request.url ?? '').replace('/latest/meta-data/', '')];
    if (body === undefined) response.writeHead(404).end('<html>404 - Not Found</html>');
    else response.end(body);
  };
}

describe('IMDS client', () => {
  it('shares one token between requests', async () => {
    const { imds, seen } = await scripted(wellBehaved({ 'instance-id': 'i-1' }));
    const answers = await Promise.all([1, 2, 3].map(() => imds.get('meta-data/instance-id')));
    expect(answers).toEqual([1, 2, 3].map(() => ({ status: 200, body: 'i-1' })));
    expect(seen.filter((line) => line.startsWith('PUT'))).toHaveLength(1);
    expect(seen[0]).toBe('PUT /latest/api/token');
  });

  it('returns a 404', async () => {
    const { imds } = await scripted(wellBehaved({}));
    expect((await imds.get('meta-data/spot/instance-action')).status).toBe(404);
  });

  it('replaces the token before it expires', async () => {
    const { imds, seen, advance } = await scripted(wellBehaved({ a: 'x' }));
    await imds.get('meta-data/a');
    advance(21_600_000 - 299_000);
    expect((await imds.get('meta-data/a')).status).toBe(200);
    expect(seen.filter((line) => line.startsWith('PUT'))).toHaveLength(2);
  });

  it('gets a new token immediately after a 401', async () => {
    let refuse = true;
    const good = wellBehaved({ a: 'x' });
    const { imds, seen } = await scripted((request, response) => {
      if (request.method === 'GET' && refuse) {
        refuse = false;
        response.writeHead(401).end();
      } else good(request, response);
    });
    expect(await imds.get('meta-data/a')).toEqual({ status: 200, body: 'x' });
    expect(seen.map((line) => line.split(' ')[0])).toEqual(['PUT', 'GET', 'PUT', 'GET']);
    expect(imds.counters).toMatchObject({ refused: 1, tokens: 2, failed: 0 });
  });

  it('backs off when IMDS rejects every token', async () => {
    const { imds, seen } = await scripted((request, response) => {
      response.writeHead(request.method === 'PUT' ? 200 : 401).end('t');
    });
    expect((await imds.get('meta-data/a')).status).toBe(0);
    expect(seen).toHaveLength(4);
    expect((await imds.get('meta-data/a')).status).toBe(0);
    expect(seen).toHaveLength(4);
  });

  it.each([
    ['a 503', (_: IncomingMessage, response: ServerResponse) => void response.writeHead(503).end()],
    ['silence', () => {}],
    ['a closed connection', (request: IncomingMessage) => void request.socket.destroy()],
    ['a 403 (disabled)', (_: IncomingMessage, response: ServerResponse) => void response.writeHead(403).end()],
  ])('continues after %s', async (_name, bad: Handler) => {
    let broken = true;
    const good = wellBehaved({ a: 'x' });
    const { imds, seen, advance } = await scripted((request, response) => {
      if (broken) bad(request, response);
      else good(request, response);
    });
    expect((await imds.get('meta-data/a')).status).not.toBe(200);
    expect(imds.backoffUntilMs).toBeGreaterThan(0);
    // During the backoff, the client sends nothing.
    const before = seen.length;
    expect((await imds.get('meta-data/a')).status).toBe(0);
    expect(seen).toHaveLength(before);
    broken = false;
    advance(imds.backoffUntilMs + 1);
    expect(await imds.get('meta-data/a')).toEqual({ status: 200, body: 'x' });
  });

  it('rejects an endless body', async () => {
    const { imds } = await scripted((request, response) => {
      response.end(request.method === 'PUT' ? 't' : 'x'.repeat(100_000));
    });
    expect((await imds.get('meta-data/a')).status).toBe(0);
  });

  it('limits the backoff', async () => {
    const { imds, advance } = await scripted((_, response) => void response.writeHead(503).end());
    let now = 0;
    for (let tries = 0; tries < 20; tries++) {
      await imds.get('meta-data/a');
      const pauseMs = imds.backoffUntilMs - now;
      expect(pauseMs).toBeGreaterThanOrEqual(Math.min(2_500, 100 * 2 ** tries));
      expect(pauseMs).toBeLessThanOrEqual(5_000);
      advance(pauseMs);
      now += pauseMs;
    }
  });
});

describe('poller', () => {
  it('passes on the answers of all signals', async () => {
    const notice = '{"action":"terminate","time":"2026-01-17T10:30:00Z"}';
    const { imds } = await scripted(wellBehaved({ 'spot/instance-action': notice }));
    const seen: string[] = [];
    await new Promise<void>((resolve) => {
      const start = performance.now();
      const end = new AbortController();
      closers.push(() => end.abort());
      pollImds(
        imds,
        () => monoMs(performance.now() - start),
        (signal, status, body) => {
          seen.push(`${signal} ${status} ${status === 200 ? body : ''}`.trim());
          if (seen.length === 4) resolve();
        },
        end.signal,
      );
    });
    expect(seen).toContain(`interruption 200 ${notice}`);
    expect(seen).toContain('rebalance 404');
    expect(seen).toContain('maintenance 404');
  });
});

describe('credentials', () => {
  const role = (expires: number) =>
    JSON.stringify({
      Code: 'Success',
      AccessKeyId: 'ASIA1',
      SecretAccessKey: 's',
      Token: 'tok',
      Expiration: new Date(expires).toISOString(),
    });

  it('come from the role, are cached, and are renewed before they expire', async () => {
    const paths: Record<string, string> = {
      'iam/security-credentials/': 'synkti-node',
      'iam/security-credentials/synkti-node': role(3_600_000),
    };
    const { imds, seen } = await scripted(wellBehaved(paths));
    let now = 0;
    const credentials = imdsCredentials(imds, () => now);
    const [first] = await Promise.all([credentials(), credentials()]);
    expect(first).toMatchObject({ accessKeyId: 'ASIA1', sessionToken: 'tok' });
    expect(seen).toHaveLength(3);
    now = 3_400_000;
    paths['iam/security-credentials/synkti-node'] = role(7_200_000);
    expect((await credentials()).expiration?.getTime()).toBe(7_200_000);
    // IMDS does not respond, but the old credentials are valid.
    delete paths['iam/security-credentials/synkti-node'];
    now = 7_000_000;
    expect((await credentials()).expiration?.getTime()).toBe(7_200_000);
    now = 7_300_000;
    await expect(credentials()).rejects.toThrow(/no credentials for the role/);
  });

  it.each(['', '{}', 'null', '[]', '{"AccessKeyId":"a","SecretAccessKey":"b","Token":"c","Expiration":"never"}'])(
    'report invalid data (%s) as a named error',
    async (body) => {
      const { imds } = await scripted(
        wellBehaved({ 'iam/security-credentials/': 'r', 'iam/security-credentials/r': body }),
      );
      await expect(imdsCredentials(imds, () => 0)()).rejects.toThrow(/IMDS returned no credentials/);
    },
  );
});

describe('identity', () => {
  const PATHS = {
    'instance-id': 'i-0aaaaaaaaaaaaaaaa',
    'instance-type': 'c7g.large',
    'placement/region': 'eu-west-1',
    'placement/availability-zone': 'eu-west-1a',
    'instance-life-cycle': 'spot',
    'local-ipv4': '10.0.0.7',
    'tags/instance/synkti:cluster': 'web',
    'tags/instance/synkti:cluster-uid': 'e1',
    'tags/instance/synkti:slot': '3',
    'tags/instance/synkti:generation': '17',
    'tags/instance/synkti:launch-attempt': '0',
  };

  it('comes from the instance and its tags', async () => {
    const { imds } = await scripted(wellBehaved(PATHS));
    expect(await readIdentity(imds)).toMatchObject({
      ok: true,
      value: {
        instanceId: 'i-0aaaaaaaaaaaaaaaa',
        instanceType: 'c7g.large',
        region: 'eu-west-1',
        zone: 'eu-west-1a',
        lifecycle: 'spot',
        privateIp: '10.0.0.7',
        cluster: 'web',
        clusterUid: 'e1',
        slotLaunch: { slot: 3, generation: 17, attempt: 0 },
      },
    });
  });

  it('has a fix if the tags are not available', async () => {
    const { 'tags/instance/synkti:slot': _slot, ...rest } = PATHS;
    const { imds } = await scripted(wellBehaved(rest));
    const read = await readIdentity(imds);
    expect(read.ok ? '' : read.error).toMatch(/synkti:slot.*InstanceMetadataTags/);
  });

  it('never throws for invalid data', () => {
    fc.assert(
      fc.property(fc.dictionary(fc.string(), fc.string()), fc.dictionary(fc.string(), fc.string()), (values, tags) => {
        expect(parseIdentity(values, tags).ok).toBe(false);
      }),
    );
  });
});
