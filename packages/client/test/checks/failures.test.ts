import { CALM, goodEvents, timelineOf } from '@synkti/rehearsal/test/story';
import { expect, it } from 'vitest';
import { evaluate } from '../../src/checks/report.ts';

it('blames an interruption for requests to a node that nobody deregistered before its end', () => {
  const late = { atMs: 31_000, type: 'target', instanceId: 'i-a', state: 'unhealthy' } as const;
  const events = [...goodEvents().filter((event) => event.type !== 'target' || event.state !== 'draining'), late];
  const failures = [{ startedMs: 30_500, endedMs: 32_500, reason: '504' }];
  const { checks } = evaluate(timelineOf(events, { traffic: { ...CALM, failed: 1, failures } }));
  const stateOf = (id: string) => checks.find((check) => check.id === id)?.state;
  expect(stateOf('no-failed-request')).toBe('fail');
  expect(stateOf('no-other-failure')).toBe('pass');
});

it.each([
  [[12_000], ['no-failed-request']],
  [[2_000], ['service-runs']],
  [
    [2_000, 12_000],
    ['no-failed-request', 'service-runs'],
  ],
  [[2_000, 3_000, 12_000, 50_000], ['service-runs']],
])('tells who has cut the responses at %j, with an interruption at 10 s', (times, failed) => {
  const failures = times.map((ms) => ({ startedMs: ms, endedMs: ms + 200, reason: 'ECONNRESET', isCut: true }));
  const { checks } = evaluate(timelineOf(goodEvents(), { traffic: { ...CALM, failed: times.length, failures } }));
  expect(checks.filter(({ state }) => state === 'fail').map(({ id }) => id)).toEqual(failed);
});
