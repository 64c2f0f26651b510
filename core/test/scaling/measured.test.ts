import { expect, it } from 'vitest';
import { loadFromTag } from '../../cloud/tags.ts';
import { loadPercent, loadTag, measuredLoad } from '../../scaling/measured.ts';
import type { MeasuredLoad } from '../../spec/spec.ts';
import { nodeViewOf, slotLaunchOf } from '../fixtures.ts';

const targets = [
  { metric: 'cpu', perNode: 60 },
  { metric: 'requests', perNode: 100 },
] as const;
const loadOf = (cpu: number, requests: number): readonly MeasuredLoad[] => [
  { metric: 'cpu', perNode: cpu },
  { metric: 'requests', perNode: requests },
];

it('keeps the tag while the load is similar', () => {
  const written = loadTag('', loadOf(45.12, 80), targets);
  expect(written).toBe('cpu=45.1 requests=80');
  expect(loadFromTag(written)).toEqual(loadOf(45.1, 80));
  expect(loadTag(written, loadOf(47, 84), targets)).toBe(written);
  expect(loadTag(written, loadOf(45, 86), targets)).toBe('cpu=45 requests=86');
  expect(loadTag(written, loadOf(45, 80).slice(1), targets)).toBe('requests=80');
});

it('ignores invalid tags, because a node writes them itself', () => {
  for (const text of [undefined, '', 'cpu', 'cpu=-1', 'disk=5', 'cpu=1e9', '<b>=1'])
    expect(loadFromTag(text)).toEqual([]);
});

it('uses the report of the serving node in the lowest slot', () => {
  const report = (slot: number, cpu: number, phase: 'serving' | 'draining') => ({
    ...nodeViewOf(`i-${slot}`, slotLaunchOf(slot)),
    phase,
    load: loadOf(cpu, 150),
  });
  const load = measuredLoad([report(2, 12, 'serving'), report(1, 11, 'serving'), report(0, 10, 'draining')]);
  expect(load).toEqual(loadOf(11, 150));
  expect(loadPercent(load, targets)).toBe(150);
  expect(measuredLoad([])).toEqual([]);
  expect(loadPercent([], targets)).toBeNull();
});
