import { CALM, goodEvents, node, silentEvents, timelineOf } from '@synkti/rehearsal/test/story';
import { describe, expect, it } from 'vitest';
import { evaluate, summaryText } from '../../src/checks/report.ts';
import type { Timeline, TimelineEvent } from '../../src/checks/timeline.ts';

const failedChecks = (timeline: Timeline): string[] =>
  evaluate(timeline)
    .checks.filter(({ state }) => state === 'fail')
    .map(({ id }) => id);

const without = (events: readonly TimelineEvent[], drop: (event: TimelineEvent) => boolean): TimelineEvent[] =>
  events.filter((event) => !drop(event));

const failure = (startedMs: number, endedMs = startedMs + 10) => ({ startedMs, endedMs, reason: '502' });

describe('evaluate', () => {
  it('passes all checks of a good run', () => {
    const report = evaluate(timelineOf(goodEvents()));
    expect(report.checks.filter(({ state }) => state === 'fail')).toEqual([]);
    expect(report.passed).toBe(true);
    const [incident] = report.incidents;
    expect(incident).toMatchObject({
      instanceId: 'i-a',
      kind: 'announced',
      atMs: 10_000,
      detectedMs: 10_500,
      firstActMs: 10_600,
      deregisteredMs: 10_700,
      drainedMs: 17_000,
      replacement: 'i-c',
      replacementRequestedMs: 10_610,
      replacementServingMs: 15_000,
    });
  });

  it('passes all checks when a node failure is detected', () => {
    const traffic = { ...CALM, failed: 2, failures: [failure(9_999), failure(11_500, 13_000)] };
    const report = evaluate(timelineOf(silentEvents(), { traffic }));
    expect(report.passed).toBe(true);
    expect(report.traffic?.failedInOutages).toBe(2);
    expect(report.checks.find(({ id }) => id === 'no-other-failure')?.figure).toBe(
      '0 of 1000 requests, 2 failed for other reasons',
    );
    expect(report.checks.find(({ id }) => id === 'acts-at-once')?.state).toBe('skip');
  });

  it('skips checks that do not apply to the run', () => {
    const report = evaluate(timelineOf(goodEvents().slice(0, 4)));
    expect(report.passed).toBe(true);
    expect(report.checks.filter(({ state }) => state === 'skip').map(({ id }) => id)).toEqual([
      'no-failed-request',
      'outage-bounded',
      'one-replacement',
      'acts-at-once',
      'deregister-first',
      'drained-in-time',
      'no-self-termination',
      'failure-detected',
    ]);
  });
});

describe('a check fails when', () => {
  it('a request fails', () => {
    const traffic = { ...CALM, failed: 1, failures: [failure(12_000)] };
    expect(failedChecks(timelineOf(goodEvents(), { traffic }))).toEqual(['no-failed-request']);
  });

  it('a request fails outside of the outage of a node failure', () => {
    const traffic = { ...CALM, failed: 1, failures: [failure(12_500)] };
    expect(failedChecks(timelineOf(silentEvents(), { traffic }))).toEqual(['no-other-failure']);
  });

  it('more requests fail than the recorded ones', () => {
    const traffic = { ...CALM, failed: 5, failures: [failure(11_000)] };
    expect(failedChecks(timelineOf(silentEvents(), { traffic }))).toEqual(['no-other-failure']);
  });

  it('there is no traffic', () => {
    expect(failedChecks(timelineOf(goodEvents(), { traffic: { ...CALM, sent: 0 } }))).toEqual(['no-other-failure']);
  });

  it('a load balancer continues to send requests to a failed node', () => {
    const events = without(silentEvents(), (e) => e.type === 'target' && e.state === 'unhealthy');
    expect(failedChecks(timelineOf(events))).toEqual(['outage-bounded']);
  });

  it('a slot stays empty', () => {
    const events = without(goodEvents(), (e) => e.type === 'target' && e.instanceId === 'i-c');
    expect(failedChecks(timelineOf(events))).toEqual(['slots-refilled']);
  });

  it('a service is not healthy at the end', () => {
    const late: TimelineEvent = { atMs: 50_000, type: 'target', instanceId: 'i-c', state: 'unhealthy' };
    const report = evaluate(timelineOf([...goodEvents(), late]));
    expect(report.checks.filter(({ state }) => state === 'fail')).toMatchObject([
      { id: 'service-runs', because: ['the service on i-c failed its health checks until the end'] },
      { id: 'slots-refilled', because: ['slot 0 (i-c) runs, but is not healthy at the end'] },
    ]);
  });

  it('a slot gets two replacements', () => {
    const duplicate: TimelineEvent = { atMs: 11_000, type: 'launched', node: node('i-d', 0, 2) };
    expect(failedChecks(timelineOf([...goodEvents(), duplicate]))).toEqual(['one-replacement']);
    const short: TimelineEvent = { atMs: 15_000, type: 'ending', instanceId: 'i-d' };
    const report = evaluate(timelineOf([...goodEvents(), duplicate, short]));
    expect(report.passed).toBe(true);
    // The run did not prove "exactly one replacement".
    expect(report.checks.find(({ id }) => id === 'one-replacement')).toMatchObject({
      text: 'Each lost node gets one replacement, and duplicate nodes stop within 10.0 s',
      figure: '2 launched, duplicate nodes for 4.0 s',
    });
    expect(report.duplicates).toBe(1);
  });

  it('a healthy node is replaced', () => {
    const extra: TimelineEvent[] = [
      { atMs: 20_000, type: 'launched', node: node('i-d', 1, 2) },
      { atMs: 25_000, type: 'target', instanceId: 'i-d', state: 'healthy' },
      { atMs: 26_000, type: 'ending', instanceId: 'i-b' },
    ];
    expect(failedChecks(timelineOf([...goodEvents(), ...extra]))).toEqual(['one-replacement']);
    const warned: TimelineEvent = { atMs: 19_000, type: 'rebalance', instanceId: 'i-b' };
    expect(failedChecks(timelineOf([...goodEvents(), ...extra, warned]))).toEqual([]);
  });

  it('a node terminates without a cause', () => {
    const ending: TimelineEvent = { atMs: 20_000, type: 'ending', instanceId: 'i-b' };
    const alone = timelineOf([...goodEvents(), ending]);
    expect(failedChecks(alone)).toEqual(['slots-refilled', 'no-other-loss']);
    // A standby node terminates when the other node in its slot is no longer at risk.
    const standby: TimelineEvent[] = [
      { atMs: 11_000, type: 'rebalance', instanceId: 'i-b' },
      { atMs: 12_000, type: 'launched', node: node('i-d', 1, 2) },
      { atMs: 15_000, type: 'target', instanceId: 'i-d', state: 'healthy' },
      { atMs: 20_000, type: 'ending', instanceId: 'i-d' },
    ];
    expect(failedChecks(timelineOf([...goodEvents(), ...standby]))).toEqual([]);
  });

  it('the service returns errors or exits by itself, but no check of the cluster', () => {
    const own = { ...CALM, failed: 1, failures: [{ ...failure(12_000), reason: '500' }] };
    expect(failedChecks(timelineOf(goodEvents(), { traffic: own }))).toEqual(['service-runs']);
    const exit: TimelineEvent = {
      atMs: 20_000,
      type: 'workload-exit',
      instanceId: 'i-b',
      why: 'the process exited with code 1',
      logLine: 'out of memory',
    };
    const traffic = { ...CALM, failed: 2, failures: [failure(19_980), failure(21_000)] };
    const report = evaluate(timelineOf([...goodEvents(), exit], { traffic }));
    expect(report.checks.filter(({ state }) => state === 'fail')).toMatchObject([
      {
        id: 'service-runs',
        figure: '1 exit, 2 of 1000 requests failed because of it',
        because: ['the workload exited once by itself (the process exited with code 1), from its log: out of memory'],
      },
    ]);
    expect(summaryText(report.checks)).toBe('The service failed by itself. All 10 other checks passed (2 skipped).');
    // A workload that stops with its node did not exit by itself.
    const late = { ...exit, atMs: 30_001, instanceId: 'i-a' };
    expect(failedChecks(timelineOf([...goodEvents(), late]))).toEqual([]);
  });

  it('a node acts late', () => {
    const slow = goodEvents()
      .filter((e) => e.type !== 'drain-report')
      .map((e) => (e.type === 'call' ? { ...e, atMs: 12_500 } : e));
    expect(failedChecks(timelineOf(slow))).toContain('acts-at-once');
    const drainSteps = goodEvents().filter((e) => e.type === 'drain-report');
    expect(failedChecks(timelineOf([...slow, ...drainSteps]))).toEqual([]);
  });

  it('a node never acts', () => {
    const events = without(goodEvents(), (e) => e.type === 'call' || e.type === 'drain-report');
    expect(failedChecks(timelineOf(events))).toEqual(['acts-at-once', 'drained-in-time']);
  });

  it('a workload stops before its target is deregistered', () => {
    const draining = (e: TimelineEvent): boolean => e.type === 'target' && e.state === 'draining';
    expect(failedChecks(timelineOf(without(goodEvents(), draining)))).toEqual(['deregister-first']);
    const late = goodEvents().map((e) => (draining(e) ? { ...e, atMs: 16_600 } : e));
    expect(failedChecks(timelineOf(late))).toEqual(['deregister-first']);
  });

  it('a drain ends after the deadline', () => {
    const early = goodEvents().map((e) => (e.type === 'notice' ? { ...e, deadlineMs: 16_900 } : e));
    expect(failedChecks(timelineOf(early))).toEqual(['drained-in-time']);
  });

  it('a node terminates itself after its notice', () => {
    const own: TimelineEvent = { atMs: 17_500, type: 'call', action: 'TerminateInstances', caller: 'i-a', ok: true };
    expect(failedChecks(timelineOf([...goodEvents(), own]))).toEqual(['no-self-termination']);
    expect(failedChecks(timelineOf([...goodEvents(), { ...own, ok: false }]))).toEqual([]);
    expect(failedChecks(timelineOf([...goodEvents(), { ...own, caller: null }]))).toEqual([]);
  });

  it('a node failure is detected late or never', () => {
    const late = silentEvents().map((e) => (e.type === 'launched' && e.atMs > 0 ? { ...e, atMs: 20_500 } : e));
    expect(failedChecks(timelineOf(late))).toEqual(['failure-detected']);
    const never = without(silentEvents(), (e) => e.atMs > 13_000);
    expect(failedChecks(timelineOf(never))).toEqual(['slots-refilled', 'one-replacement', 'failure-detected']);
    const detected = evaluate(timelineOf(never)).checks.find(({ id }) => id === 'failure-detected');
    expect(detected?.figure).toBe('never (limit 10.0 s)');
  });

  it('processes, files, or ports are left', () => {
    for (const leftovers of [
      { processes: 1, containers: 0, files: 0, ports: 0 },
      { processes: 0, containers: 0, files: 2, ports: 0 },
      { processes: 0, containers: 0, files: 0, ports: 1 },
    ]) {
      expect(failedChecks(timelineOf(goodEvents(), { leftovers }))).toEqual(['nothing-left']);
    }
  });

  it('an instance is surplus, has no slot, or is older than its replacement', () => {
    const beyond: TimelineEvent = { atMs: 5_000, type: 'launched', node: node('i-x', 7, 1) };
    expect(failedChecks(timelineOf([...goodEvents(), beyond]))).toEqual(['nothing-left']);
    const slotless: TimelineEvent = { atMs: 5_000, type: 'launched', node: { ...node('i-x', 0, 1), slotLaunch: null } };
    expect(failedChecks(timelineOf([...goodEvents(), slotless]))).toEqual(['nothing-left']);
    const stays = without(goodEvents(), (e) => e.type === 'ending');
    expect(failedChecks(timelineOf(stays))).toEqual(['nothing-left']);
  });
});

describe('after the failure of all nodes', () => {
  const both: TimelineEvent[] = [
    ...goodEvents().slice(0, 4),
    ...['i-a', 'i-b'].flatMap((instanceId): TimelineEvent[] => [
      { atMs: 10_000, type: 'died', instanceId },
      { atMs: 12_000, type: 'target', instanceId, state: 'unhealthy' },
    ]),
  ];
  const traffic = { ...CALM, failed: 2, failures: [failure(11_000), failure(18_000)] };
  const states = (timeline: Timeline) => new Map(evaluate(timeline).checks.map((check) => [check.id, check]));

  it('errors are allowed until a replacement serves, and no notice is checked', () => {
    const replaced = ['i-c', 'i-d'].flatMap((id, slot): TimelineEvent[] => [
      { atMs: 15_000, type: 'launched', node: node(id, slot, 2) },
      { atMs: 20_000, type: 'target', instanceId: id, state: 'healthy' },
    ]);
    const checks = states(timelineOf([...both, ...replaced], { traffic }));
    expect([...checks.values()].filter(({ state }) => state === 'fail')).toEqual([]);
    expect(checks.get('no-failed-request')?.state).toBe('skip');
    expect(checks.get('outage-bounded')).toMatchObject({
      text: 'After the failure of all nodes, errors stop when another node serves',
      figure: '2 requests failed, no node served for 8.0 s',
    });
  });

  it('checks fail if no node serves again', () => {
    expect(failedChecks(timelineOf(both, { traffic }))).toEqual([
      'outage-bounded',
      'slots-refilled',
      'one-replacement',
      'failure-detected',
    ]);
  });
});

describe('incidents', () => {
  it('treats a node that stops before its deadline as a node failure', () => {
    const died: TimelineEvent = { atMs: 12_000, type: 'died', instanceId: 'i-a' };
    expect(evaluate(timelineOf([...goodEvents(), died])).incidents[0]).toMatchObject({ kind: 'silent', atMs: 12_000 });
  });

  it('ignores the drain of a node that never served', () => {
    const events = without(
      goodEvents(),
      (e) => (e.type === 'target' && e.instanceId === 'i-a') || e.type === 'drain-report' || e.type === 'call',
    );
    expect(failedChecks(timelineOf(events))).toEqual([]);
  });
});
