import { availableParallelism, totalmem } from 'node:os';
import type { TasksWorkload, WorkloadSpec } from '@synkti/core/spec/spec';
import { expect, it } from 'vitest';
import { measureMachine, memoryForTasks } from '../../machine/machine-size.ts';

const REHEARSED = { shared: '/shared', mountPoints: '/running' };
const REAL = { shared: null, mountPoints: null };
const tasks = { kind: 'tasks', memoryMiB: null } as TasksWorkload;
const service = { kind: 'process' } as WorkloadSpec;

it('gives a rehearsed node the size of its type', () => {
  expect(measureMachine('r7i.8xlarge', REHEARSED)).toEqual({ cpus: 32, freeMemoryMiB: 262_144 });
  expect(measureMachine('q9.24xlarge', REHEARSED)).toEqual({ cpus: 96, freeMemoryMiB: 393_216 });
});

it('measures the memory of a real node, and all of a type that it does not know', () => {
  expect(measureMachine('x2iedn.32xlarge', REAL).freeMemoryMiB).toBeLessThanOrEqual(totalmem() / 2 ** 20);
  expect(measureMachine('q9.large', REAL).cpus).toBe(availableParallelism());
});

it('gives tasks the free memory without a reserve, but at least what their node was launched for', () => {
  const alone = { workloads: [tasks] };
  expect(memoryForTasks(alone, tasks, 'm7i.large', 7_500)).toBe(6_988);
  expect(memoryForTasks(alone, tasks, 'm7i.large', 3_000)).toBe(6_758);
  expect(memoryForTasks(alone, tasks, 'q9.large', 300)).toBe(0);
});

it('promises nothing beside a service, and keeps the limit of the spec', () => {
  expect(memoryForTasks({ workloads: [service, tasks] }, tasks, 'm7i.large', 3_000)).toBe(2_488);
  expect(memoryForTasks({ workloads: [tasks] }, { ...tasks, memoryMiB: 1_024 }, 'm7i.large', 7_500)).toBe(1_024);
});
