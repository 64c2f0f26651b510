import { describe, expect, it } from 'vitest';
import { leaseKey } from '../../../../tasks/queue/keys.ts';
import type { TaskSpec } from '../../../../tasks/queue/task.ts';
import { summarizeWorker } from '../../../../tasks/worker/summary.ts';
import { wallMs } from '../../../../time.ts';
import { EPOCH, task } from '../bench.ts';
import { Scene } from '../scene.ts';

const started = (scene: Scene): string[] => scene.effects('run-task').map(({ spec }) => spec.id);
const peer = { id: 'i-2', address: { host: 'h', port: 1 }, leaving: false, freeGpuMemoryMiB: 0, cachedData: [] };

/** A node with eight vCPUs, on which the task "a" takes one. */
function sceneWith(tasks: Record<string, Partial<TaskSpec>>, hasMixedSizes = false): Scene {
  const scene = new Scene({ cpus: 1, memoryMiB: 100 }, undefined, { cpus: 8, memoryMiB: 8_000, maxTasks: 8 });
  scene.send({ type: 'role', role: { surveysDemand: false, hasMixedSizes } });
  for (const [id, change] of Object.entries(tasks)) scene.submit(task(id, { memoryMiB: 100, ...change }));
  scene.pass(70_000);
  return scene;
}

describe('a worker', () => {
  it('reserves vCPUs, but starts tasks without them regardless', () => {
    expect(started(sceneWith({ b: { cpus: 7 }, c: { cpus: 1 }, d: {} }))).toEqual(['a', 'b', 'd']);
  });

  it('takes the largest task first only among mixed sizes, and only within a priority', () => {
    const tasks = { b: { cpus: 2 }, c: { cpus: 7 } };
    expect(started(sceneWith(tasks))).toEqual(['a', 'b']);
    expect(started(sceneWith(tasks, true))).toEqual(['a', 'c']);
    expect(started(sceneWith({ ...tasks, b: { cpus: 2, priority: 9 } }, true))).toEqual(['a', 'b']);
  });

  it('keeps room for the oldest task among mixed sizes', () => {
    const scene = sceneWith({ b: { cpus: 8 } }, true);
    scene.submit(task('c', { cpus: 1, memoryMiB: 100 }));
    scene.pass(70_000);
    expect(started(scene)).toEqual(['a', 'c']);
    scene.pass(300_000);
    scene.submit(task('d', { cpus: 1, memoryMiB: 100 }));
    scene.pass(70_000);
    expect(started(scene)).toEqual(['a', 'c']);
  });

  it.each([
    ['memory', { memoryMiB: 7_950 }],
    ['vCPUs', { cpus: 8 }],
    ['a GPU', { gpuMemoryMiB: 1_000_000 }],
  ])('requests on-demand capacity for a late task that waits for %s beside free slots', (_, need) => {
    const deadline = { atMs: wallMs(EPOCH + 900_000), policy: 'uniform-progress' } as const;
    const scene = sceneWith({ b: { ...need, deadline, expectedMs: 800_000 } });
    scene.pass(120_000);
    expect(scene.logged('on-demand-requested')).toEqual([{ task: 'b.1' }]);
  });

  it('requests on-demand capacity for a waiting task that falls behind, but only while Spot capacity is lacking', () => {
    const deadline = { atMs: wallMs(EPOCH + 7_200_000), policy: 'uniform-progress' } as const;
    const scene = sceneWith({ b: { cpus: 8, deadline, expectedMs: 1_800_000 } });
    scene.pass(600_000);
    expect(scene.logged('on-demand-requested')).toEqual([]);
    scene.send({ type: 'role', role: { surveysDemand: false, hasMixedSizes: false, lacksSpot: true } });
    expect(scene.logged('on-demand-requested')).toContainEqual({ task: 'b.1' });
  });

  it('surveys the needs and the holders of all tasks, if that is its role', () => {
    const scene = sceneWith({ b: { cpus: 16 }, c: { cpus: 32, checkpoint: null } });
    const survey = () => summarizeWorker(scene.bench.state).survey?.demand;
    expect(survey()).toBeUndefined();
    scene.send({ type: 'task-can-save', ...scene.execution });
    const lease = { ...scene.lease, id: 'c', holder: 'i-2' };
    scene.s3.put('i-2', leaseKey(lease), JSON.stringify(lease));
    scene.send({ type: 'peers', peers: [{ ...peer, freeMemoryMiB: 0 }] });
    scene.send({ type: 'role', role: { surveysDemand: true, hasMixedSizes: false } });
    scene.pass(40_000);
    expect(survey()).toMatchObject({
      waiting: [{ cpus: 16 }],
      running: [
        { need: { cpus: 1 }, node: 'i-1', isMovable: true },
        { need: { cpus: 32 }, node: 'i-2', isMovable: false },
      ],
      nodeCapacity: { cpus: 8, memoryMiB: 8_000 },
    });
    expect(survey()?.nodeCapacity?.gpus).toBe(Number.POSITIVE_INFINITY);
    // The peer never renews the lease.
    scene.pass(120_000);
    expect(survey()?.waiting).toMatchObject([{ cpus: 16 }, { cpus: 32 }]);
  });

  it('leaves a task out of its survey that has ended but is not archived yet', () => {
    const scene = sceneWith({ b: { cpus: 16 } });
    const lease = { ...scene.lease, id: 'b', state: 'done', holder: null };
    scene.s3.put('i-2', leaseKey(lease), JSON.stringify(lease));
    scene.send({ type: 'role', role: { surveysDemand: true, hasMixedSizes: false } });
    scene.pass(40_000);
    expect(summarizeWorker(scene.bench.state).survey?.demand).toMatchObject({
      waiting: [],
      running: [{ node: 'i-1' }],
    });
  });
});
