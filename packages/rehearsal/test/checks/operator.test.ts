import type { TimelineEvent } from '@synkti/client/checks';
import type { EmulatorEvent } from '@synkti/emulator';
import { describe, expect, it } from 'vitest';
import { evaluateRehearsal } from '../../src/checks/checks.ts';
import { OperatorWatch } from '../../src/checks/operator.ts';
import { goodEvents, node, timelineOf } from '../story.ts';

const call = (atMs: number, action: string, kind: string, status = 200) => ({
  atMs,
  type: 'call',
  call: { action, principal: { kind }, status },
});
const stop = (atMs: number) => ({ atMs, type: 'machine', instanceId: 'i-b', event: { type: 'stop-requested' } });
const shutDown = (atMs: number, cause = 'user') => ({
  atMs,
  type: 'instance-state',
  instanceId: 'i-b',
  to: 'shutting-down',
  cause,
});
const launch = (by: string) => ({
  atMs: 40_100,
  type: 'object',
  change: { type: 'put', key: 'launches/1.2.json', text: () => JSON.stringify({ by, instanceId: 'i-d' }) },
});

/** The failed checks of a run in which the healthy node of slot 1 gets a replacement at 40 s, and ends at this time. */
function failures(seen: readonly object[], endsMs = 50_000): string[] {
  const watch = new OperatorWatch();
  const events: TimelineEvent[] = [
    ...goodEvents(),
    ...seen.flatMap((event) => watch.observe(event as EmulatorEvent)),
    { atMs: 40_000, type: 'launched', node: node('i-d', 1, 2) },
    { atMs: 45_000, type: 'target', instanceId: 'i-d', state: 'healthy' },
    { atMs: endsMs, type: 'ended', instanceId: 'i-b' },
  ];
  return evaluateRehearsal(timelineOf(events)).checks.flatMap(({ id, state }) => (state === 'fail' ? [id] : []));
}

describe('a healthy node that leaves', () => {
  it('is no fault if an operator drains, replaces, or terminates it', () => {
    expect(failures([call(39_000, 'SendCommand', 'user'), stop(39_100)])).toEqual([]);
    expect(failures([launch('operator')])).toEqual([]);
    expect(failures([shutDown(39_000), call(39_000, 'TerminateInstances', 'user')], 39_000)).toEqual([]);
  });

  it.each([
    ['a function drains it', [call(39_000, 'SendCommand', 'function'), stop(39_100)]],
    ['an operator only reads its log', [call(39_000, 'SendCommand', 'user')]],
    ['the command of an operator was long before', [call(33_000, 'SendCommand', 'user'), stop(39_100)]],
    ['the command of an operator was refused', [call(39_000, 'SendCommand', 'user', 400), stop(39_100)]],
    ['an operator drains it only after the launch', [call(41_000, 'SendCommand', 'user'), stop(41_100)]],
    ['a peer replaces it', [launch('peer')]],
  ])('is a fault if %s', (_, seen) => {
    expect(failures(seen)).toEqual(['one-replacement']);
  });

  it('is a fault if it terminates itself before an operator terminates another node', () => {
    const seen = [
      shutDown(39_000),
      call(39_000, 'TerminateInstances', 'node'),
      call(39_500, 'TerminateInstances', 'user'),
    ];
    expect(failures(seen, 39_000)).toEqual(['no-other-loss']);
  });

  it('is a fault if its slot was removed only before its launch', () => {
    const scale = (atMs: number, desired: number) => ({ atMs, type: 'change', what: 'scale', desired }) as const;
    const stateAfter = (...changes: TimelineEvent[]) => {
      const events = [...goodEvents(), ...changes, { atMs: 50_000, type: 'ended', instanceId: 'i-b' } as const];
      return evaluateRehearsal(timelineOf(events)).checks.find(({ id }) => id === 'no-other-loss')?.state;
    };
    expect(stateAfter(scale(-20_000, 1), scale(-10_000, 2))).toBe('fail');
    expect(stateAfter(scale(-20_000, 1), scale(55_000, 2))).toBe('pass');
    expect(stateAfter(scale(40_000, 1), scale(45_000, 2))).toBe('pass');
    expect(stateAfter(scale(51_000, 1), scale(55_000, 2))).toBe('fail');
  });
});
