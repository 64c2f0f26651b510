import { specOf } from '@synkti/core/test/fixtures';
import { expect, it } from 'vitest';
import { handedOver, replacePlan } from '../../src/change/drain.ts';
import { pickNode } from '../../src/change/pick.ts';
import { scalePlan } from '../../src/change/scale.ts';
import type { Cluster } from '../../src/cluster/open.ts';
import type { OpsNode } from '../../src/view/answers.ts';
import { idOf, opsNode, view } from '../scene.ts';

const [A, B] = [{ zone: 'us-east-1a' }, { zone: 'us-east-1b' }];
const ON_DEMAND = { ...A, lifecycle: 'on-demand' } as const;
const shared = (nodes: readonly OpsNode[], desired = 3) =>
  view(nodes, {}, { desired, launch: { ...specOf().launch, maxZoneSpotPercent: 25 } });
const said = (nodes: readonly OpsNode[], desired?: number): string[] =>
  shared(nodes, desired)
    .issues.filter(({ kind }) => kind !== 'largest-pool')
    .map(({ kind, text }) => `${kind}: ${text}`);

it('says why nodes are On-Demand, and promises no move that the share rules out', () => {
  expect(said([opsNode(0, 1, A), opsNode(1, 1, B), opsNode(2, 1, ON_DEMAND), opsNode(3, 1, ON_DEMAND)], 4)).toEqual([
    expect.stringMatching(/^zone-share: 2 nodes on-demand because .* 1 spot node in each zone, and all zones are full/),
  ]);
  expect(said([opsNode(0, 1, B), opsNode(1, 1, ON_DEMAND), opsNode(2, 1, ON_DEMAND)])).toEqual([
    expect.stringMatching(/^zone-share: 2 nodes .* when there is capacity in us-east-1a\.$/),
  ]);
});

it('gives no wrong reason while a successor boots, or a removed slot drains', () => {
  const booting = opsNode(1, 2, { ...A, phase: null });
  const issues = said([opsNode(0, 1, B), opsNode(1, 1, ON_DEMAND), booting], 2).join();
  expect(issues).toContain('probation: ');
  expect(issues).not.toContain('on-demand because');
  expect(said([opsNode(0, 1, A), opsNode(1, 1, B), opsNode(2, 1, ON_DEMAND)], 2).join()).not.toContain(
    'on-demand because',
  );
});

it('says which zone exceeds its share', () => {
  expect(said([opsNode(0, 1, A), opsNode(1, 1, B), opsNode(2, 1, A)])).toEqual([
    expect.stringMatching(/^zone-share-exceeded: 2 slots have a spot node in us-east-1a, but/),
  ]);
});

it('explains the default limit', () => {
  const { maxZoneSpotPercent: _, ...launch } = specOf().launch;
  const texts = (...nodes: OpsNode[]): string =>
    view(nodes, {}, { desired: 2, launch })
      .issues.map(({ text }) => text)
      .join('\n');
  expect(texts(opsNode(0, 1, B), opsNode(1, 1, ON_DEMAND))).toContain(
    'no spot capacity outside us-east-1b, and one zone',
  );
  expect(texts(opsNode(0, 1, B), opsNode(1, 1, B))).toContain(
    'the default of capacity.maxZoneSpotPercent allows 1 spot node',
  );
});

it('explains a probation, for which `synkti replace` does not wait', () => {
  const nodes = [opsNode(0, 1, B), opsNode(1, 1, ON_DEMAND)];
  const [before, after] = [shared(nodes, 2), shared([...nodes, opsNode(1, 2, A)], 2)];
  expect(after.issues.map(({ kind }) => kind)).toEqual(['probation']);
  expect(replacePlan('1', { name: 'web' } as Cluster, before).steps.join()).toContain('must first be healthy for');
  expect(handedOver(pickNode(idOf(1), before), after, false)).toMatchObject({ done: true });
  expect(handedOver(pickNode(idOf(1), before), before, false)).toMatchObject({ done: false });
});

it('says in the plan of `synkti scale` that the share shrinks', () => {
  const notes = (from: number, to: number) => scalePlan(to, { name: 'web' } as Cluster, shared([], from)).notes.join();
  expect(notes(8, 7)).toContain('may then hold 1 Spot node instead of 2');
  expect(notes(7, 6)).not.toContain('maxZoneSpotPercent');
});
