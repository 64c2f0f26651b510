/** The requests of a drill, from a URL and from the metrics of the load balancer. */
import { createServer } from 'node:http';
import { listen } from '@synkti/agent/test/relay/setup';
import type { Traffic } from '@synkti/client/checks';
import { idOf, NOW_MS, opsNode, view } from '@synkti/client/test/scene';
import { DrillObserver, evaluateDrill } from '@synkti/diagnostics/drill';
import { type CountedRequests, countsIn } from '@synkti/diagnostics/test/internals';
import { reportOf } from '@synkti/live-page/test/ui-scene';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { readRequests, startRequests } from '../src/drill/requests.ts';

/** Evaluates a drill in which slot 1 got its replacement in time. */
function evaluated(counted: CountedRequests | string | null, traffic: Traffic | null = null) {
  const read = (atMs: number, ...nodes: ReturnType<typeof opsNode>[]) =>
    view([opsNode(0), opsNode(2), ...nodes], { atMs }, { desired: 3 });
  const observer = new DrillObserver({ view: read(NOW_MS, opsNode(1)), hits: [idOf(1)], startedMs: NOW_MS });
  const replacement = opsNode(1, 2, { launchTimeMs: NOW_MS });
  observer.observe(read(NOW_MS + 9_000, opsNode(1, 1, { phase: 'draining' }), replacement));
  observer.observe(read(NOW_MS + 11_000, opsNode(1, 1, { state: 'terminated', phase: 'drained' }), replacement));
  observer.report(reportOf(1, NOW_MS + 300), NOW_MS + 11_000);
  const { passed, checks } = evaluateDrill({ ...observer.timeline(NOW_MS + 11_000), traffic }, counted);
  return { passed, ...checks.find(({ id }) => id === 'no-failed-request') };
}

describe('a drill with the metrics of the load balancer', () => {
  it('counts the errors of targets and of the load balancer in the minutes of the drill', () => {
    const series = (Id: string, ...Values: number[]) => ({
      Id,
      Values,
      Timestamps: Values.map((_, i) => new Date(i * 60_000)),
    });
    const results = [
      series('requests0', 10, 20, 30, 40),
      series('failed0', 1, 0, 2, 9),
      series('refused0', 0, 3),
      series('healthy0', 3, 3),
    ];
    expect(countsIn(results, { startedMs: 70_000, endedMs: 130_000 })).toEqual({
      before: { sent: 10, failed: 1 },
      during: { sent: 50, failed: 5 },
    });
  });

  it.each([
    [0, 0, true],
    [0, 1, false],
    [100, 12, true],
    [100, 30, false],
  ])('with %i earlier errors and %i in the drill, passes: %s', (earlier, failed, passed) => {
    const result = evaluated({ before: { sent: 10_000, failed: earlier }, during: { sent: 1_000, failed } });
    expect(result).toMatchObject({ passed, state: passed ? 'pass' : 'fail' });
    expect(result.figure).toMatch(new RegExp(`^${failed} of 1,?000 requests failed`));
  });

  it('does not pass the check without requests, and says why', () => {
    const none = { sent: 0, failed: 0 };
    expect(evaluated({ before: none, during: none })).toMatchObject({
      state: 'skip',
      figure: expect.stringContaining('had no requests'),
    });
    expect(evaluated('access was denied')).toMatchObject({
      state: 'skip',
      figure: 'access was denied. To send requests, add --url',
    });
  });
});

describe('a drill with a URL', () => {
  async function start(statusOf: (count: number) => number) {
    let count = 0;
    const server = createServer(({ headers }, response) => {
      response.writeHead(headers['x-key'] === 'a: b' ? statusOf(count++) : 401, { location: '/' }).end();
    });
    onTestFinished(() => void server.close().closeAllConnections());
    const requests = readRequests({
      url: `${await listen(server)}/?token=secret`,
      header: ['X-Key: a: b'],
      rate: '200',
    });
    return await startRequests(requests ?? expect.unreachable());
  }

  it.each([
    [200, 'pass'],
    [502, 'fail'],
  ])('has after one response with status %i the result: %s', async (status, state) => {
    const running = await start((count) => (count === 3 ? status : 200));
    await vi.waitFor(() => expect(running.counts().sent).toBeGreaterThan(5), { timeout: 60_000 });
    const traffic = await running.stop();
    const failures = traffic.failures.map((one) => ({ ...one, startedMs: NOW_MS + 1, endedMs: NOW_MS + 2 }));
    expect(evaluated(null, { ...traffic, failures })).toMatchObject({ state, passed: state === 'pass' });
  });

  it.each([301, 404, 503])('does not start if the first response has status %i', async (status) => {
    await expect(start(() => status)).rejects.toThrow(
      new RegExp(`\\d/ responds with status ${status}.*No node was interrupted`),
    );
  });

  it('rejects invalid flags without showing a header', () => {
    expect(() => readRequests({ url: 'shop.example.com' })).toThrow('Invalid --url');
    expect(() => readRequests({ rate: '5' })).toThrow('need --url');
    expect(() => readRequests({ url: 'http://a', header: ['Bearer secret'] })).toThrow(/^Invalid --header\. Use/);
  });
});
