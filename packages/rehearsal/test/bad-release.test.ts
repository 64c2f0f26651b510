import type { TimelineEvent } from '@synkti/client/checks';
import { TAG } from '@synkti/core/cloud/tags';
import { describe, expect, it } from 'vitest';
import { evaluateRehearsal } from '../src/checks/checks.ts';
import { withWorkloadDigests } from '../src/checks/recorder.ts';
import { goodEvents, node, timelineOf } from './story.ts';

const UPDATE: TimelineEvent = { atMs: 2_000, type: 'change', what: 'update', desired: 2 };

/** A node tries the new version in slot 0. The slot's node is interrupted meanwhile, and a second trial follows. */
const RELEASE: readonly TimelineEvent[] = [
  ...goodEvents().slice(0, 4),
  { atMs: 9_000, type: 'launched', node: node('i-trial', 0, 2) },
  { atMs: 10_000, type: 'notice', instanceId: 'i-a', deadlineMs: 30_000 },
  { atMs: 11_000, type: 'launched', node: node('i-replacement', 0, 3) },
  { atMs: 20_000, type: 'target', instanceId: 'i-replacement', state: 'healthy' },
  { atMs: 25_000, type: 'ending', instanceId: 'i-trial' },
  { atMs: 30_000, type: 'ending', instanceId: 'i-a' },
  { atMs: 45_000, type: 'launched', node: node('i-next', 0, 4) },
];

const FORMER = { [TAG.workloads]: 'former' };
const TRIAL = { [TAG.trial]: 'new' };

function reasons(events: readonly TimelineEvent[], nextTags: Record<string, string>) {
  const tagsById = { 'i-a': FORMER, 'i-b': FORMER, 'i-trial': TRIAL, 'i-replacement': FORMER, 'i-next': nextTags };
  const instances = Object.entries(tagsById).map(([instanceId, tags]) => ({ instanceId, tags }));
  const { checks } = evaluateRehearsal(timelineOf(withWorkloadDigests(events, instances)));
  return checks.find(({ id }) => id === 'one-replacement')?.because;
}

describe('the check of replacements during an update of the workloads', () => {
  it.each([
    ['a second trial', TRIAL],
    ['the rolling update', { [TAG.workloads]: 'new' }],
  ])('accepts a replacement with the former version, and then %s', (_, tags) => {
    expect(reasons([UPDATE, ...RELEASE], tags)).toEqual([]);
  });

  it.each([
    ['the same', FORMER],
    ['an unknown', {}],
  ])('fails if a node with %s version replaces a healthy one', (_, tags) => {
    expect(reasons([UPDATE, ...RELEASE], tags)).toEqual([
      'i-next was launched for slot 0.4 while i-replacement was healthy',
    ]);
  });

  it('fails for two nodes with the same generation, whatever their versions', () => {
    const duplicate: TimelineEvent = { atMs: 12_000, type: 'launched', node: node('i-next', 0, 3) };
    expect(reasons([UPDATE, ...RELEASE.slice(0, -1), duplicate], TRIAL)).toContain(
      'i-replacement and i-next both ran in slot 0.3 for 48.0 s',
    );
  });

  it('does not accept other versions without an update', () => {
    expect(reasons(RELEASE, TRIAL)).toHaveLength(3);
  });
});

describe('the check of replacements accepts that of a healthy node', () => {
  const next = { ...node('i-next', 0, 2), instanceType: 'm7g.xlarge' };
  const events: TimelineEvent[] = [...goodEvents().slice(0, 4), { atMs: 52_000, type: 'launched', node: next }];
  const pools = [node('i-a', 0, 1), next].map(({ instanceType, zone }) => ({ instanceType, zone, subnetId: 's' }));

  it.each([
    ['if a deployment has removed its type', [{ pools }, { pools: pools.slice(1) }], 0],
    ['if it has reached the maximum age', [{ pools, maxNodeAgeMs: 50_000 }], 0],
    ['for no other reason', [{ pools, maxNodeAgeMs: 70_000 }], 1],
  ])('%s', (_, launches, problems) => {
    const { checks } = evaluateRehearsal({ ...timelineOf(events), launches });
    expect(checks.find(({ id }) => id === 'one-replacement')?.because).toHaveLength(problems);
  });
});
