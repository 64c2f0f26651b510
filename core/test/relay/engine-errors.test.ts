import { crc32 } from 'node:zlib';
import { expect, it } from 'vitest';
import { Route } from '../../relay/affinity/route.ts';
import { Router } from '../../relay/affinity/router.ts';
import { seededRng } from '../../rng.ts';
import { monoMs } from '../../time.ts';

const NODES = Array.from({ length: 8 }, (_, index) => String(index));

/** Returns the percentage of errors in each of four minutes, in which all requests are about known documents. */
function reported(failureRate: (node: number, second: number) => number, perSecond = 3, documents = 24): number[] {
  const [router, rng] = [new Router(crc32), seededRng('errors')];
  const ask = (second: number): void => {
    const nowMs = monoMs(1_000 * second);
    const prompt = `${Math.floor(documents * rng.next())} ${'text '.repeat(documents === 1 ? 4_000 : 60)}${rng.next()}`;
    const route = new Route(router, router.homes.conversationOf({ api: 'completion', body: { prompt }, text: prompt }));
    for (let visit = route.next(NODES, nowMs); visit !== null; visit = route.next(NODES, nowMs)) {
      const status = rng.next() < failureRate(Number(visit.node), second) ? 500 : 200;
      router.errors.record(visit.node, status, nowMs);
      if (!route.refused(visit, status, '')) route.answered(visit, nowMs);
      route.close(visit);
      if (status === 200) return;
    }
  };
  return [0, 60, 120, 180].map((start) => {
    let [requests, errors] = [0, 0];
    for (let second = start; second < start + 60; second += 10) {
      for (let index = 0; index < 10 * perSecond; index++) ask(second + index / perSecond);
      const report = router.errors.report(NODES);
      [requests, errors] = [requests + report.requests, errors + report.errors];
    }
    return (100 * errors) / requests;
  });
}

it.each([0.5, 3, 10])(
  'reports one broken node of eight as a load balancer would, at %d requests a second',
  (perSecond) => {
    for (const percent of reported((node) => Number(node === 0), perSecond).slice(1)) {
      expect(percent).toBeGreaterThan(10);
      expect(percent).toBeLessThan(18);
    }
  },
);

it.each<[string, (node: number, second: number) => number, boolean[]]>([
  ['all nodes fail a tenth of their requests', () => 0.1, [true, true, true, true]],
  ['all nodes fail one in a hundred', () => 0.01, [false, false, false, false]],
  ['a node breaks later', (node, second) => Number(node === 0 && second >= 60), [false, true, true, true]],
  ['a node recovers', (node, second) => Number(node === 0 && second < 60), [true, false, false, false]],
])('exceeds 5%% in the right minutes if %s', (_, failureRate, expected) => {
  expect(reported(failureRate).map((percent) => percent > 5)).toEqual(expected);
});

it.each([1, 6])('finds the broken node %i although one prefix draws all requests to another', (broken) => {
  expect(reported((node) => Number(node === broken), 3, 1).at(-1)).toBeGreaterThan(10);
});
