import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { AwsEmulator } from '@synkti/emulator';
import { describe, expect, it } from 'vitest';
import { evaluateRehearsal } from '../../src/checks/checks.ts';
import { uncertainStopTexts, type WorkloadFacts } from '../../src/checks/stops.ts';
import { readStops } from '../../src/service/service-log.ts';
import { goodEvents, timelineOf } from '../story.ts';

/** The facts of a run in which the interrupted node logs the stop of `worker` at 16 s, and then these lines. */
function factsOf(timeoutMs: number, lines: readonly object[], rest: Partial<WorkloadFacts> = {}): WorkloadFacts {
  const runDir = mkdtempSync(join(tmpdir(), 'stops-'));
  mkdirSync(join(runDir, 'i-a'));
  const log = [{ code: 'workload-stopping' }, ...lines].map((fields, n) =>
    JSON.stringify({ time: new Date(n === 0 ? 16_000 : 19_000), workload: 'worker', timeoutMs, ...fields }),
  );
  writeFileSync(join(runDir, 'i-a', 'agent.log'), log.join('\n'));
  const stops = readStops({ runDir, instances: () => [{ instanceId: 'i-a' }] } as unknown as AwsEmulator);
  rmSync(runDir, { recursive: true });
  return { stops, stopTimeoutsMs: { worker: 30_000 }, services: [], isShortened: true, ...rest };
}

const checkOf = (workloads: WorkloadFacts) =>
  evaluateRehearsal(timelineOf(goodEvents(), { workloads })).checks.find(({ id }) => id === 'stops-in-time');

const STOPPED = { code: 'workload-stopped' };
const KILLED = [{ code: 'workload-killed', cause: 'timeout', why: 'python3 still ran' }, STOPPED];
const NO_HANDLER = [{ code: 'workload-killed', cause: 'no-handler', why: 'node has no handler' }, STOPPED];

describe('the check of stops', () => {
  it('passes if the workload exits', () => {
    expect(checkOf(factsOf(5_000, [STOPPED]))).toMatchObject({ state: 'pass', figure: '1 stop within 3.0 s' });
  });

  it('does not blame a worker that got no signal because Docker was down', () => {
    const line = { code: 'workload-killed', cause: 'no-docker', why: 'Docker did not respond' };
    expect(checkOf(factsOf(30_000, [line]))?.because).toEqual([expect.stringMatching(/Your program is not the cause/)]);
  });

  it.each([
    [
      'a shortened notice',
      3_000,
      {},
      /killed 3.0 s after its stop signal \(python3 still ran\).*up to 30.0 s.*--notice 120s/,
    ],
    ['its own limit', 3_000, { stopTimeoutsMs: { worker: 3_000 } }, /That is its stopTimeout, also on AWS/],
    ['a real notice', 20_000, { isShortened: false }, /leaves no more time, also on AWS/],
    ['a service beside it', 20_000, { isShortened: false, waiting: ['worker'] }, /set stopWhen: StopWhen.DRAIN_STARTS/],
  ])('fails for a kill because of %s', (_, timeoutMs, rest, reason) => {
    const because = [expect.stringMatching(reason)];
    expect(checkOf(factsOf(timeoutMs, KILLED, rest))).toMatchObject({
      state: 'fail',
      figure: '1 of 1 killed',
      because,
    });
  });

  it('fails if the node is terminated during the stop', () => {
    const workloads = factsOf(600_000, []);
    const events = goodEvents().filter(({ type }) => type !== 'drain-report');
    const check = evaluateRehearsal(timelineOf(events, { workloads })).checks.find(({ id }) => id === 'stops-in-time');
    expect(check?.because[0]).toContain('killed 14.0 s after its stop signal (its node was terminated)');
  });

  it('names a sidecar', () => {
    const facts = factsOf(3_000, [STOPPED, { ...KILLED[0], sidecar: 'proxy' }]);
    expect(checkOf(facts)?.because[0]).toContain('the sidecar proxy of worker was killed');
  });

  it('asks a worker for a handler, but not a service whose requests have ended', () => {
    expect(checkOf(factsOf(3_000, NO_HANDLER))?.because[0]).toMatch(
      /was killed \(node has no handler\).*Let it handle/,
    );
    expect(checkOf(factsOf(3_000, NO_HANDLER, { services: ['worker'] }))?.state).toBe('pass');
  });

  it('fails for a worker that crashes while it finishes', () => {
    const checkWith = (exitCode: number) => checkOf(factsOf(3_000, [{ ...STOPPED, exitCode }]));
    expect(checkWith(1)).toMatchObject({
      state: 'fail',
      because: [expect.stringContaining('worker exited with code 1')],
    });
    expect(checkWith(143)?.state).toBe('pass');
  });

  it('warns if the end of a worker does not show whether it finished', () => {
    const warningsFor = (fields: object, services: string[] = []) =>
      uncertainStopTexts(factsOf(5_000, [{ ...STOPPED, ...fields }], { services }));
    expect(warningsFor({ exitCode: 143 })).toEqual([
      expect.stringMatching(/worker ended within 3000 ms of its stop signal, with code 143.*cannot tell whether work/),
    ]);
    expect(warningsFor({})).toEqual([expect.stringContaining('its exit code is unknown')]);
    expect(warningsFor({ exitCode: 143 }, ['worker'])).toEqual([]);
    for (const fields of [{ exitCode: 0 }, { exitCode: 1 }, { exitCode: 143, unhandled: 'node has no handler' }]) {
      expect(warningsFor(fields)).toEqual([]);
    }
  });

  it('fails for a worker that the signal itself ended, but not for a service', () => {
    const lines = [{ ...STOPPED, unhandled: 'sleep has no handler' }];
    expect(checkOf(factsOf(3_000, lines))).toMatchObject({
      state: 'fail',
      because: [expect.stringContaining('ended the workload worker at once (sleep has no handler)')],
    });
    expect(checkOf(factsOf(3_000, lines, { services: ['worker'] }))?.state).toBe('pass');
  });
});

it('checks the deregistration of a service that gets no requests', () => {
  const stateWith = (hasTargets: boolean) =>
    evaluateRehearsal(timelineOf(goodEvents(), { traffic: null, hasTargets })).checks.find(
      ({ id }) => id === 'deregister-first',
    )?.state;
  expect([stateWith(true), stateWith(false)]).toEqual(['pass', 'skip']);
});

it('fails for a worker that crashes in a cluster without requests', () => {
  const exit = {
    atMs: 5_000,
    type: 'workload-exit',
    instanceId: 'i-b',
    why: 'code 1',
    logLine: 'KeyError: 7',
  } as const;
  const workloads = factsOf(3_000, [STOPPED]);
  const { checks } = evaluateRehearsal(timelineOf([...goodEvents(), exit], { traffic: null, workloads }));
  expect(checks.filter(({ state }) => state === 'fail')).toMatchObject([
    { id: 'workers-run', because: ['a workload exited once by itself (code 1), from its log: KeyError: 7'] },
  ]);
});
