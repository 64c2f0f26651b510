import { scalingText } from '@synkti/core/scaling/text';
import { DEFAULT_SCALING, type Spec } from '@synkti/core/spec/spec';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { slotLaunchOf, specOf } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import { describe, expect, it } from 'vitest';
import type { Answers, OpsNode } from '../../src/view/answers.ts';
import { NOW_MS, opsNode, view } from '../scene.ts';

const BASE = specOf();
const pools = ['m7g.large', 'm6g.large', 'm7g.8xlarge'].map((instanceType) => ({
  instanceType,
  zone: 'us-east-1a',
  subnetId: 'subnet-a',
}));
const QUEUE = { ...DEFAULT_TASKS, kind: 'tasks', name: 'tasks', memoryMiB: null, targetGroupArns: [] };

const batch = (desired: number, changedAgoMs = 2_000): Partial<Spec> => ({
  desired,
  workloads: [QUEUE] as unknown as Spec['workloads'],
  launch: { ...BASE.launch, pools },
  scaling: {
    ...DEFAULT_SCALING,
    min: 0,
    max: 20,
    targets: [{ metric: 'tasks', perNode: 32 }],
    overprovision: 0,
    schedule: [],
  },
  sizeChange: { cause: 'tasks', load: 1, headroom: 0, from: 0, atMs: wallMs(NOW_MS - changedAgoMs), by: 'reconciler' },
});

const alarms = (nodes: readonly OpsNode[], spec: Partial<Spec>, answers: Partial<Answers> = {}): string[] =>
  view(nodes, { groups: [], ...answers }, spec).issues.flatMap(({ level, kind }) => (level === 'waiting' ? [] : kind));

describe('the status of a cluster that only runs tasks and scales with them', () => {
  it('has no alarm during a start from zero, or while the only node drains', () => {
    expect(alarms([], batch(1))).toEqual([]);
    expect(alarms([opsNode(0, 1, { phase: null, launchTimeMs: wallMs(NOW_MS - 5_000) })], batch(1))).toEqual([]);
    expect(alarms([opsNode(0, 1, { phase: 'draining' })], batch(1))).toEqual([]);
  });

  it('is down if launches fail, or if no node comes', () => {
    const slotRecords = new Map([[0, { ...slotLaunchOf(0, 1), attempt: 2 }]]);
    expect(alarms([], batch(1), { slotRecords })).toEqual(['nothing-serves', 'empty-slot']);
    expect(alarms([], batch(1, 3_000_000))).toEqual(['nothing-serves', 'empty-slot']);
  });

  it('is down during a start if the cluster also has a service', () => {
    const workloads = [...BASE.workloads, QUEUE] as unknown as Spec['workloads'];
    expect(alarms([], { ...batch(1), workloads })).toContain('nothing-serves');
  });

  it('names no minimum of nodes that must survive the loss of a pool', () => {
    const nodes = [0, 1, 2, 3].map((slot) => opsNode(slot));
    expect(alarms(nodes, batch(4))).toEqual([]);
    expect(alarms(nodes, { ...batch(4), workloads: BASE.workloads })).toContain('largest-pool');
  });

  it('names no target per node if nodes are sized for the tasks', () => {
    const text = scalingText(specOf(batch(1)), [], NOW_MS);
    expect(text).toContain('1 desired. Nodes are sized for what the tasks need. Last change');
  });
});
