import type { TimelineEvent } from '@synkti/client/checks';
import { expect, it } from 'vitest';
import { evaluateRehearsal, type RehearsalTimeline } from '../../src/checks/checks.ts';
import { node, timelineOf } from '../story.ts';

const pools = [...'ab'].flatMap((zone) => [...'12'].map((instanceType) => ({ zone, instanceType, subnetId: '' })));

/** A node that serves. Its pool is written as its zone and its type, such as `a1`. */
function serves(slot: number, generation: number, [zone = '', instanceType = '']: string): TimelineEvent[] {
  const instanceId = `i-${slot}-${generation}`;
  const atMs = generation === 1 ? -8_000 : 20_000;
  return [
    { atMs, type: 'launched', node: { ...node(instanceId, slot, generation), zone, instanceType } },
    { atMs: atMs + 5_000, type: 'target', instanceId, state: 'healthy' },
  ];
}

const first = (...names: string[]): TimelineEvent[] => names.flatMap((pool, slot) => serves(slot, 1, pool));

function check(id: string, events: readonly TimelineEvent[], change: Partial<RehearsalTimeline> = {}) {
  const timeline = timelineOf(events, { desired: 4, spread: { pools, firstRefusalMs: null }, ...change });
  return evaluateRehearsal(timeline).checks.find((one) => one.id === id);
}

const BALANCED = first('a1', 'b1', 'a2', 'b2');

it('passes for balanced zones, and fails if the first nodes share a zone or a pool', () => {
  expect(check('zones-balanced', BALANCED)).toMatchObject({
    state: 'pass',
    figure: '2/2 at the start, 2/2 at the end',
  });
  expect(check('zones-balanced', first('a1', 'b1', 'a2', 'a2'))?.because[0]).toBe(
    'at the start, the nodes were not balanced: 3 in a, 1 in b',
  );
  expect(check('zones-balanced', first('a1', 'b1', 'a1', 'b2'))?.because).toEqual([
    'at the start, all 2 spot nodes of a were in one pool',
  ]);
});

it('neither fails nor passes first nodes that have left a zone in which one of them failed', () => {
  const launched = { atMs: -20_000, type: 'launched', node: { ...node('i-failed', 3, 0), zone: 'b' } } as const;
  const events = [
    launched,
    { atMs: -10_000, type: 'died', instanceId: 'i-failed' } as const,
    ...first('a1', 'b1', 'a2', 'a2'),
  ];
  expect(check('zones-balanced', events)?.state).toBe('skip');
});

it('fails if a replacement leaves its zone, unless EC2 has refused a launch', () => {
  const notice = { atMs: 19_000, type: 'notice', instanceId: 'i-1-1', deadlineMs: 30_000 } as const;
  const events = [...BALANCED, notice, ...serves(1, 2, 'a1')];
  expect(check('zones-balanced', events)?.because).toEqual(['at the end, the nodes were not balanced: 3 in a, 1 in b']);
  expect(check('zones-balanced', events, { spread: { pools, firstRefusalMs: 19_500 } })).toMatchObject({
    state: 'pass',
    figure: '2/2 at the start',
  });
  expect(check('zones-balanced', events, { spread: { pools, firstRefusalMs: -9_000 } })?.state).toBe('skip');
});

it('accepts the replacement of a healthy node only if it restores the balance, or leaves an avoided zone', () => {
  const move = serves(0, 2, 'b1');
  expect(check('one-replacement', [...first('a1', 'b1', 'a2', 'a2'), ...move])?.state).toBe('pass');
  expect(check('one-replacement', [...BALANCED, ...move])?.state).toBe('fail');
  expect(check('one-replacement', [...BALANCED, ...move], { avoidedZones: ['a'] })?.state).toBe('pass');
});
