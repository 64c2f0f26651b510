import { describe, expect, it } from 'vitest';
import { planVoluntaryReplacement } from '../../launches/voluntary.ts';
import { DEFAULT_POLICY } from '../../spec/policy.ts';
import { wallMs } from '../../time.ts';
import { specOf } from '../fixtures.ts';
import { ago, inShort, node, scene } from './scene.ts';

const launch = { ...specOf().launch, templateVersion: 2, templateDigest: 'b' };
const old = { templateVersion: 1, templateDigest: 'a' };
const current = { templateVersion: 2, templateDigest: 'b' };
const CHANGED = { specChangedMs: wallMs(ago(200_000)) };

const actions = (nodes: Parameters<typeof scene>[0], change = {}, spec = {}): string[] => {
  const cluster = { ...scene(nodes, { desired: 3, launch, ...spec }), ...CHANGED, ...change };
  return inShort(planVoluntaryReplacement(cluster, true).actions);
};

describe('nodes whose agents cannot read a newer spec', () => {
  const nodes = [node(0, 2, current), node(1, 1, old), node(2, 1, old)];

  it('are replaced one by one', () => {
    expect(actions(nodes)).toEqual(['best-effort 1.2']);
    expect(actions([node(0, 2, current), node(1, 1, old), node(1, 2, current), node(2, 1, old)])).toEqual([]);
    expect(actions([node(0, 2, current), node(1, 2, current), node(2, 1, old)])).toEqual(['best-effort 2.2']);
    expect(actions([0, 1, 2].map((slot) => node(slot, 2, current)))).toEqual([]);
  });

  it.each<readonly [string, object, object]>([
    ['the agents may still start', { specChangedMs: wallMs(ago(60_000)) }, {}],
    ['a user has paused the cluster', {}, { policy: { ...DEFAULT_POLICY, paused: true } }],
  ])('stay while %s', (_, change, spec) => {
    expect(actions(nodes, change, spec)).toEqual([]);
  });

  it('stay while an agent reports a blocked disruption, or after their replacement failed', () => {
    const [first = node(0), , last = node(2)] = nodes;
    expect(actions([first, node(1, 1, { ...old, blockedDisruption: 'replace: unsafe' }), last])).toEqual([]);
    expect(actions([...nodes, node(1, 2, { ...current, state: 'terminated' })])).toEqual([]);
  });

  it('stay if only the image differs', () => {
    expect(actions([node(0, 1, { ...current, templateVersion: 1 }), node(1, 1, current), node(2, 1, current)])).toEqual(
      [],
    );
  });
});
