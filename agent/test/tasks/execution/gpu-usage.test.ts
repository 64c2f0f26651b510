/** The figures of a task's GPU, from a scripted `nvidia-smi` to the text for users. No real GPU runs. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { systemClock } from '@synkti/aws/clock';
import { usageFacts } from '@synkti/cli/test/internals';
import type { TasksWorkload } from '@synkti/core/spec/spec';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import type { GpuUsage } from '@synkti/core/tasks/queue/reports/attempt-extras';
import type { Attempt } from '@synkti/core/tasks/queue/task';
import { SPEC } from '@synkti/core/test/tasks/worker/samples';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createController } from '../../../tasks/controller.ts';
import { openCluster } from '../live-cluster.ts';

it('records the GPU that the task was given, and not its neighbor', {
  skip: process.platform !== 'linux',
}, async () => {
  const cluster = await openCluster();
  vi.stubEnv('PATH', `${cluster.root}:${process.env.PATH}`);
  onTestFinished(async () => {
    await cluster.close();
    vi.unstubAllEnvs();
  });
  const lines = [
    '0, 100, 22000, NVIDIA L4',
    '1, 60, 9845, NVIDIA L4',
    '1, [N/A], 10, NVIDIA L4',
    '1, 80, 5, NVIDIA L4',
  ];
  const script = `#!/bin/sh\nprintf '${lines.join('\\n')}\\n'; touch ${cluster.diaryPath}; exec sleep 600`;
  writeFileSync(join(cluster.root, 'nvidia-smi'), script, { mode: 0o755 });
  // With a time limit, the usage is in the lease.
  await cluster.submit({
    command: ['sh', '-c', 'until [ -e $DIARY ]; do sleep 0.05; done; sleep 0.5'],
    gpus: 1,
    timeLimit: '1h',
  });
  const workload = { ...DEFAULT_TASKS, kind: 'tasks', name: 'tasks', environment: {} } as TasksWorkload;
  const identity = { id: 'i-0', instanceType: 'g6.12xlarge', zone: 'us-east-1a', lifecycle: 'spot' } as const;
  const devices = [0, 23_034].map((freeMiB) => ({ totalMiB: 23_034, freeMiB }));
  const capacity = { memoryMiB: 4_096, gpuMemoryMiB: 23_034, devices };
  cluster.start(undefined, {
    controller: createController({ identity, workload, capacity, preset: 'local' }, systemClock()()),
  });
  const gpu = { model: 'NVIDIA L4', meanPercent: 70, peakMemoryMiB: 9_845 };
  await expect.poll(cluster.lease).toMatchObject({ state: 'done' });
  expect((await cluster.lease())?.attempts[0]?.usage?.gpu).toEqual(gpu);
});

const ran = (minutes: number, gpu?: GpuUsage): Attempt =>
  ({ startedMs: 0, endedMs: minutes * 60_000, usage: { peakMemoryMiB: 1, cpuMs: 1, ...(gpu && { gpu }) } }) as Attempt;
const L4 = { model: 'NVIDIA L4', meanPercent: 90, peakMemoryMiB: 19_456 };

it.each([
  [1, [ran(1)], undefined],
  [1, [ran(1, { model: 'Tesla T4' })], 'Tesla T4, use not reported, memory not reported'],
  [2, [ran(1, L4)], 'NVIDIA L4, 90% busy on average, 19 GiB of memory at the peak on the fullest GPU'],
  [
    0,
    [ran(1, L4)],
    'NVIDIA L4, 90% busy on average, 19 GiB of memory at the peak, with other tasks on this GPU included',
  ],
  [
    1,
    [ran(9, L4), ran(1, { model: 'NVIDIA A10G', meanPercent: 0, peakMemoryMiB: 3 }), ran(50, { model: 'NVIDIA L4' })],
    'NVIDIA L4 and NVIDIA A10G, 81% busy on average, 19 GiB of memory at the peak',
  ],
])('shows the GPU of a task with --gpus %i: %#', (gpus, attempts, text) => {
  const facts = usageFacts(attempts, { ...SPEC, work: { ...SPEC.work, gpus } }, 0);
  expect(facts.find(([name]) => name === 'GPU')?.[1]).toBe(text);
});
