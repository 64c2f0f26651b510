import { createServer, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterEach, describe, expect, it } from 'vitest';
import { lowRate, startTraffic } from '../../src/service/traffic.ts';

const servers: Server[] = [];
afterEach(() => {
  for (const server of servers.splice(0)) {
    server.close();
    server.closeAllConnections();
  }
});

/** Sends requests one after the other until `enough`. */
async function play(
  handler: Parameters<typeof createServer>[1],
  rate: number,
  timeoutMs: number,
  enough: () => boolean,
) {
  const server = createServer({ keepAliveTimeout: 60_000 }, handler);
  servers.push(server);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
  const traffic = startTraffic({ url, rate, timeoutMs, slowMs: 1_200 });
  const giveUpAt = performance.now() + 120_000;
  while (!enough() && performance.now() < giveUpAt) await new Promise((resolve) => setTimeout(resolve, 10));
  return traffic.stop();
}

/** The server counts requests that the generator does not. */
function expectAbout(counted: number, seen: number): void {
  expect(counted).toBeLessThanOrEqual(seen);
  expect(counted).toBeGreaterThan(seen / 2);
}

describe('traffic', () => {
  it('is steady, and counts every request that the server received', async () => {
    const arrivals: number[] = [];
    const traffic = await play(
      (_, response) => {
        arrivals.push(performance.now());
        response.end('ok');
      },
      100,
      60_000,
      () => arrivals.length >= 250,
    );
    expect(traffic).toMatchObject({ failed: 0, failures: [] });
    expectAbout(traffic.sent, arrivals.length);
    expect(traffic.p50Ms).toBeGreaterThan(0);
    // A single generator would send all requests in the same tenth of each second.
    const tenths = new Set(arrivals.slice(100).map((ms) => Math.floor((ms % 1_000) / 100)));
    expect(tenths.size).toBeGreaterThan(2);
  });

  it('counts errors, closed connections, and timeouts as failed requests', async () => {
    let n = 0;
    const answers = { ok: 0, bad: 0, reset: 0, closed: 0, silent: 0 };
    const traffic = await play(
      (request, response) => {
        n++;
        if (n % 10 === 3) {
          answers.bad++;
          response.writeHead(502).end();
        } else if (n % 10 === 5) {
          answers.closed++;
          request.socket.end();
        } else if (n % 10 === 7) {
          answers.reset++;
          request.socket.resetAndDestroy();
        } else if (n % 40 === 9) {
          answers.silent++;
        } else {
          answers.ok++;
          response.end('ok');
        }
      },
      80,
      1_500,
      () => n >= 200,
    );
    const by = (reason: string): number => traffic.failures.filter((failure) => failure.reason === reason).length;
    expectAbout(by('502'), answers.bad);
    expectAbout(by('connection closed without a response') + by('ECONNRESET'), answers.closed + answers.reset);
    expect(by('timeout')).toBeGreaterThanOrEqual(1);
    expectAbout(traffic.sent - traffic.failed, answers.ok);
    expect(traffic.failures.length).toBe(traffic.failed);
  });
});

it('reports a rate that slow responses reduced', () => {
  expect(lowRate(70, 12_800, 50)).toBe(5.5);
  expect(lowRate(600, 12_800, 50)).toBeNull();
});

describe('responses', () => {
  /** Answers the requests one after the other, and the others with the last status. */
  const statuses = (...all: readonly number[]) => {
    let n = 0;
    const handler = (_: unknown, response: ServerResponse): void => {
      response.writeHead(all[Math.min(n++, all.length - 1)] ?? 200).end();
    };
    return play(handler, 100, 60_000, () => n >= all.length);
  };

  it('counts a status from 400 to 499 as failed, unless the first response had it', async () => {
    expect(await statuses(200, 404, 200, 200)).toMatchObject({ failed: 1, failures: [{ reason: '404' }] });
    const rejected = await statuses(404, 403, 404, 404);
    expect(rejected).toMatchObject({ failed: 1, rejected: { status: 404 } });
    expect(rejected.rejected?.count).toBe(rejected.sent - 1);
  });

  it('counts responses that are interrupted after their start', async () => {
    let n = 0;
    const traffic = await play(
      (request, response) => {
        n++;
        response.write('half');
        if (n === 2) setTimeout(() => request.socket.resetAndDestroy(), 20);
        else response.end();
      },
      50,
      60_000,
      () => n >= 10,
    );
    expect(traffic).toMatchObject({ failed: 1, interrupted: 1 });
  });

  it('does not wait for responses if the rehearsal is canceled', async () => {
    const server = createServer(() => {});
    servers.push(server);
    await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
    const traffic = startTraffic({ url, rate: 50, timeoutMs: 3_600_000, slowMs: 1_000 });
    await new Promise((resolve) => server.once('request', resolve));
    expect(await traffic.stop(false)).toMatchObject({ sent: 0, failed: 0 });
  });
});
