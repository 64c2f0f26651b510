import type { TargetAnswer } from '@synkti/aws/describe';
import { statusJson, statusText } from '@synkti/cli/test/internals';
import type { Spec } from '@synkti/core/spec/spec';
import { specOf, TARGET_GROUP } from '@synkti/core/test/fixtures';
import pc from 'picocolors';
import { describe, expect, it } from 'vitest';
import { idOf, kinds, opsNode, target, view } from '../scene.ts';

const MODEL_GROUP = TARGET_GROUP.replaceAll('web', 'model');
const OTHER_GROUP = TARGET_GROUP.replaceAll('web', 'other');
const NODES = [
  opsNode(0),
  opsNode(1, 1, { instanceType: 'm6g.large' }),
  opsNode(2, 1, { zone: 'us-east-1b' }),
  opsNode(3, 1, { zone: 'us-east-1b' }),
];

/** A cluster of four nodes whose only workload has replicas. */
function scene(replicas: number, targets: readonly TargetAnswer[], arns: readonly string[] = [MODEL_GROUP]) {
  const [api] = specOf().workloads;
  if (api === undefined || api.kind === 'tasks') throw new Error('no workload');
  const spec: Partial<Spec> = {
    desired: NODES.length,
    workloads: [{ ...api, name: 'model', replicas, targetGroupArns: arns }],
  };
  const groups = arns.includes(MODEL_GROUP) ? [{ arn: MODEL_GROUP, targets }] : [];
  return view(NODES, { groups }, spec);
}
const on = (slot: number, state: TargetAnswer['state'] = 'healthy', reason: string | null = null): TargetAnswer => {
  const node = NODES[slot];
  if (node === undefined) throw new Error(`no node in slot ${slot}`);
  return target(node, state, reason);
};

describe('copies', () => {
  it('are compared with the spec, not with the number of nodes', () => {
    const seen = scene(2, [on(0), on(1)]);
    expect(seen.workloads).toEqual([
      { name: 'model', kind: 'process', replicas: 2, healthy: 2, registered: 2, hasTargets: true },
    ]);
    expect(seen.nodes.every(({ condition }) => condition === 'serving')).toBe(true);
    expect(kinds(seen)).toEqual([]);
    const text = statusText(seen, { width: 80, colors: pc.createColors(false), all: false, endpoint: null });
    expect(text).toContain('model (process)  2 replicas desired, 2 healthy');
  });

  it('are an issue when too few are healthy, with the reason of Elastic Load Balancing', () => {
    const seen = scene(2, [on(0), on(1, 'unhealthy', 'Health checks failed with these codes: [500]')]);
    expect(seen.issues[0]).toEqual({
      level: 'down',
      kind: 'few-replicas',
      text: `model has 1 of 2 replicas healthy (${idOf(1)}: Health checks failed with these codes: [500]).`,
      slots: [1],
      nodes: [idOf(1)],
    });
    const json = statusJson(seen);
    expect(json.workloads[0]).toMatchObject({ replicas: 2, healthy: 1, registered: 2 });
    expect(json.issues.map(({ kind }) => kind)).toContain('few-replicas');
  });

  it.each<[string, number, readonly TargetAnswer[], string | null]>([
    ['the missing one starts', 2, [on(0), on(1, 'initial')], 'waiting'],
    ['all of them start', 2, [on(0, 'initial'), on(1, 'initial')], 'down'],
    ['one moves: its replacement starts', 2, [on(0), on(1), on(2, 'initial')], null],
    ['one is drained and is not replaced', 2, [on(0), on(1, 'draining')], 'down'],
    ['one more than wanted', 1, [on(0), on(1)], null],
    ['no listener uses the group', 2, [on(0, 'unused'), on(1, 'unused')], null],
    ['no node runs one', 1, [], 'down'],
  ])('%s', (_, replicas, targets, level) => {
    const few = scene(replicas, targets).issues.find(({ kind }) => kind === 'few-replicas');
    expect(few?.level ?? null).toBe(level);
  });

  it('are limited to one on each node', () => {
    const seen = scene(5, [on(0), on(1), on(2), on(3)]);
    expect(seen.issues[0]?.text).toBe(
      'model has 4 of 5 replicas healthy (a node runs at most one, and the spec has 4 slots).',
    );
  });

  it.each<[string, number, readonly TargetAnswer[], string | null]>([
    ['spread over pools', 2, [on(0), on(1)], null],
    [
      'all in one pool',
      2,
      [on(2), on(3)],
      'If EC2 interrupts the spot nodes in m7g.large in us-east-1b, only 0 of 2 replicas of model stay healthy, and the minimum is 1.',
    ],
    [
      'too few nodes would be left',
      3,
      [on(0), on(1), on(2)],
      'If EC2 interrupts the spot nodes in m7g.large in us-east-1b, only 2 of 3 replicas of model stay healthy, and 2 nodes can run replicas until the slots are filled again.',
    ],
    ['on every node: only the issue about slots applies', 4, [on(0), on(1), on(2), on(3)], null],
    ['a single replica', 1, [on(3)], null],
  ])('are checked for the loss of a pool: %s', (_, replicas, targets, text) => {
    const loss = scene(replicas, targets).issues.find(({ kind }) => kind === 'replicas-pool');
    expect(loss?.text ?? null).toBe(text);
  });

  it('on on-demand nodes are not lost with a pool', () => {
    const nodes = NODES.map((node) => ({ ...node, lifecycle: 'on-demand' as const }));
    const [api] = specOf().workloads;
    if (api === undefined || api.kind === 'tasks') throw new Error('no workload');
    const groups = [{ arn: MODEL_GROUP, targets: [on(2), on(3)] }];
    const workloads = [{ ...api, replicas: 2, targetGroupArns: [MODEL_GROUP] }];
    expect(kinds(view(nodes, { groups }, { desired: 4, workloads }))).not.toContain('replicas-pool');
  });

  it.each<[string, readonly string[]]>([
    ['without a target group', []],
    ['a group that did not answer', [MODEL_GROUP, OTHER_GROUP]],
  ])('are unknown with %s', (_, arns) => {
    const seen = scene(2, [on(0, 'unhealthy')], arns);
    expect(seen.workloads[0]).toMatchObject({ replicas: 2, healthy: null, registered: null });
    expect(kinds(seen)).toEqual([]);
    const text = statusText(seen, { width: 80, colors: pc.createColors(false), all: false, endpoint: null });
    expect(text).toContain(`2 replicas desired, health unknown${arns.length === 0 ? ': no target group' : ''}`);
    expect(scene(5, [], arns).issues.map(({ text: reported }) => reported)).toContain(
      'model needs 5 replicas on different nodes, but only 4 nodes serve.',
    );
  });
});
