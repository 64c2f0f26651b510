import { leaseOf, specOf } from '@synkti/jobs/test/tasks/fake-queue';
import { describe, expect, it } from 'vitest';
import type { AnyCall } from '../../cloud/fallback-calls.ts';
import { readQueueFigures, sampleDashboard } from '../../fallback/dashboard.ts';
import { leaseKey, openKey } from '../../tasks/queue/keys.ts';
import { serializeLease } from '../../tasks/queue/leases.ts';
import type { Lease } from '../../tasks/queue/task.ts';
import { reportText, UTILIZATION_KEY } from '../../utilization.ts';
import { at } from '../fixtures.ts';
import { ok, play } from './play.ts';
import { node, scene } from './scene.ts';

const MINUTE = 60_000;
const NOW = at(0).wallMs;

function bucket() {
  const objects = new Map<string, { readonly body: string; readonly agoMs: number }>();
  const answer = (call: AnyCall) => {
    if (call.op === 'readObject') return ok(objects.get(call.key)?.body ?? null);
    if (call.op === 'putObject') return ok(objects.set(call.key, { body: call.body, agoMs: 0 }));
    if (call.op !== 'findObjects') throw new Error(`unexpected call ${call.op}`);
    const found = [...objects].filter(([key]) => key.startsWith(call.prefix));
    const listed = found.map(([key, { body, agoMs }]) => ({ key, modifiedMs: NOW - agoMs, bytes: body.length }));
    return ok({ objects: listed, more: false });
  };
  return { objects, answer };
}

describe('the figures of the dashboard', () => {
  it('are sampled at most every four minutes, and say since when the nodes have their versions', () => {
    const { objects, answer } = bucket();
    objects.set(UTILIZATION_KEY, { body: reportText([{ cpu: 40, memory: 90, gpu: null }], NOW), agoMs: 0 });
    const sample = (minute: number, templates: readonly number[]) => {
      const nodes = templates.map((templateVersion, slot) => node(slot, 1, { templateVersion, workloads: 'abc' }));
      return play(
        sampleDashboard(scene(nodes, { gossip: { ...scene([]).spec.gossip, preset: 'lan' } }), null),
        answer,
        () => at(minute * MINUTE),
      ).result;
    };
    const first = sample(0, [1, 2, 2]);
    expect(first?.versions.versions).toBe('template 1, workloads abc: 1 node; template 2, workloads abc: 2 nodes');
    expect(first?.metrics).toEqual({ OutdatedNodes: 3, CpuPercent: [40], MemoryPercent: [90], GpuPercent: [] });
    expect(sample(3, [1, 2, 2])).toBeNull();
    expect(sample(5, [1, 2, 2])?.versions).toEqual(first?.versions);
    expect(sample(10, [2, 2, 2])?.versions.since).toBe(new Date(NOW + 10 * MINUTE).toISOString());
  });

  it('count a task as waiting if its lease is missing, free, or silent, unless it has ended', () => {
    const { objects, answer } = bucket();
    const add = (id: string, queuedMinutes: number, state?: Lease['state'], leaseMinutes = 0): void => {
      const task = specOf(id);
      objects.set(openKey(task), { body: '{}', agoMs: queuedMinutes * MINUTE });
      if (state)
        objects.set(leaseKey(task), { body: serializeLease(leaseOf(task, state)), agoMs: leaseMinutes * MINUTE });
    };
    add('new', 3);
    add('running', 90, 'held');
    add('interrupted', 80, 'free', 2);
    add('lost', 70, 'held', 7);
    add('canceled', 60, 'canceled', 50);
    const { result } = play(readQueueFigures('b', MINUTE, NOW), answer);
    expect(result).toEqual({ waiting: 3, running: 1, oldestWaitMs: 7 * MINUTE });
  });
});
