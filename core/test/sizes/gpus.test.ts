import { describe, expect, it } from 'vitest';
import { assignDevices, assignToServices, idleDevices } from '../../sizes/gpus.ts';
import type { WorkloadSpec } from '../../spec/spec.ts';
import type { TaskSpec } from '../../tasks/queue/task.ts';
import { task } from '../tasks/worker/bench.ts';
import { Scene } from '../tasks/worker/scene.ts';

/** A g5.12xlarge. */
const FOUR = idleDevices([23_028, 23_028, 23_028, 23_028]);

describe('tasks on a node with four GPUs', () => {
  const container = (gpus: number, gpuMemoryMiB = 0): Partial<TaskSpec> => ({
    work: { kind: 'container', image: 'trainer', args: [], gpus },
    gpuMemoryMiB,
  });

  function submitted(...tasks: Partial<TaskSpec>[]) {
    const scene = new Scene({ memoryMiB: 1 }, undefined, { maxTasks: 16, gpuMemoryMiB: 90_000, devices: FOUR });
    for (const [index, change] of tasks.entries()) scene.submit(task(`t-${index}`, { memoryMiB: 1, ...change }));
    scene.pass(60_000);
    return { scene, devices: () => scene.effects('run-task').flatMap(({ devices }) => devices?.join('+') ?? []) };
  }

  it('get one each, and the next task gets the one that becomes free', () => {
    const { scene, devices } = submitted(...Array(5).fill(container(1)));
    expect(devices()).toEqual(['0', '1', '2', '3']);
    expect(scene.effects('publish').at(-1)?.freeGpuMemoryMiB).toBe(0);
    scene.exit(0, { task: 't-2.1', fencingToken: 1 });
    scene.pass(120_000);
    expect(devices()).toEqual(['0', '1', '2', '3', '2']);
  });

  it('share a device only if their memory fits on it together', () => {
    expect(submitted(...Array(7).fill({ gpuMemoryMiB: 12_000 })).devices()).toEqual(['0', '1', '2', '3']);
    expect(submitted(...Array(6).fill(container(1, 11_000))).devices()).toEqual(['0', '1', '2', '3', '0', '1']);
  });

  it('never share a device with a task that named no memory', () => {
    expect(submitted(container(3), container(1, 9_000), container(1, 9_000), container(1)).devices()).toEqual([
      '0+1+2',
      '3',
      '3',
    ]);
  });

  it('do not get a device that is reserved for a task of a draining peer', () => {
    const { scene, devices } = submitted(container(3));
    const spec = task('moved', { memoryMiB: 1, ...container(1) });
    scene.send({
      type: 'asked',
      connection: 1,
      from: 'i-2',
      note: { type: 'offer', spec, stateMiB: 0, keepMs: 200_000 },
    });
    scene.submit(task('late', { memoryMiB: 1, ...container(1) }));
    scene.pass(100_000);
    expect(devices()).toEqual(['0+1+2']);
    scene.send({
      type: 'asked',
      connection: 2,
      from: 'i-2',
      note: { type: 'take', task: 'moved.1', fencingToken: 1, checkpoint: null },
    });
    expect(scene.effects('run-task').at(-1)).toMatchObject({ spec: { id: 'moved' }, devices: [3] });
  });
});

it.each([
  ['memory for two devices gets two', { gpus: 0, gpuMemoryMiB: 40_960 }, FOUR, [0, 1]],
  ['one device with the memory of two does not fit', { gpus: 1, gpuMemoryMiB: 40_960 }, FOUR, null],
  ['the advertised 16 GiB of a T4 fit its 15 GiB', { gpus: 1, gpuMemoryMiB: 16_384 }, idleDevices([15_360]), [0]],
  ['a node with unknown devices assigns none', { gpus: 1, gpuMemoryMiB: 0 }, [], []],
])('%s', (_, request, devices, assigned) => {
  expect(assignDevices(request, devices)).toEqual(assigned);
});

describe('services', () => {
  const service = (name: string, change: object) => ({ name, kind: 'container', gpus: 0, ...change }) as WorkloadSpec;

  it('get different devices, and leave the rest to tasks', () => {
    const workloads = [
      service('a', { gpus: 1 }),
      service('web', {}),
      service('b', { kind: 'process', gpuMemoryMiB: 3_028 }),
    ];
    const { byService, crowded, rest } = assignToServices(workloads, FOUR);
    expect([Object.fromEntries(byService), crowded]).toEqual([{ a: [0], b: [1] }, []]);
    expect(rest.map(({ freeMiB }) => freeMiB)).toEqual([0, 20_000, 23_028, 23_028]);
  });

  it('still start on a node with too few devices', () => {
    const { byService, crowded } = assignToServices([service('a', { gpus: -1 }), service('b', { gpus: 1 })], FOUR);
    expect([Object.fromEntries(byService), crowded]).toEqual([{ a: [0, 1, 2, 3], b: [0] }, ['b']]);
  });
});
