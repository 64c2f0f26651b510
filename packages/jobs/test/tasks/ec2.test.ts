/** Prices and sizes from EC2 are optional: commands continue without these permissions. */

import { misfit, roomOf } from '@synkti/aws/tasks/room';
import type { Session } from '@synkti/client';
import type { TasksWorkload } from '@synkti/core/spec/spec';
import { DEFAULT_TASKS } from '@synkti/core/spec/workloads';
import { specOf } from '@synkti/core/test/fixtures';
import { wallMs } from '@synkti/core/time';
import { describe, expect, it } from 'vitest';
import { costOf } from '../../src/tasks/reports/cost.ts';
import { attemptOf, NOW_MS, sdkError, specOf as taskOf } from './fake-queue.ts';

interface Sent {
  readonly input: Readonly<Record<string, unknown>>;
}

/** A session with scripted EC2 responses. */
function sessionWith(answer: (input: Sent['input']) => object): Session & { readonly inputs: Sent['input'][] } {
  const inputs: Sent['input'][] = [];
  const ec2 = {
    send: async ({ input }: Sent) => {
      inputs.push(input);
      return answer(input);
    },
  };
  return { inputs, client: async () => ec2 } as unknown as Session & { readonly inputs: Sent['input'][] };
}

const denied = (): never => {
  throw Object.assign(sdkError('UnauthorizedOperation', 403), {
    message: 'User: x is not authorized to perform: ec2:DescribeSpotPriceHistory because no policy allows it',
  });
};

const HOUR_MS = 3_600_000;

describe('costOf', () => {
  const hour = { startedMs: wallMs(NOW_MS - HOUR_MS), endedMs: wallMs(NOW_MS) };
  const { instanceType: InstanceType, zone: AvailabilityZone } = attemptOf(1, hour);
  const Timestamp = new Date(NOW_MS - 2 * HOUR_MS);

  it("uses the task's share of each pool's price, and reads all prices with one call", async () => {
    const session = sessionWith(() => ({
      SpotPriceHistory: [{ InstanceType, AvailabilityZone, SpotPrice: '0.04', Timestamp }],
      NextToken: '',
    }));
    const attempts = [
      attemptOf(1, hour),
      attemptOf(2, hour),
      attemptOf(3, { ...hour, zone: 'us-east-1b' }),
      attemptOf(4, { ...hour, lifecycle: 'on-demand' }),
    ];
    const cost = await costOf(session, attempts, NOW_MS);
    expect(cost.usd).toBeCloseTo(0.04, 10);
    expect(cost.without).toBe(
      '1 on-demand (set the price with --on-demand-price), 1 on spot (EC2 has no price for that time)',
    );
    expect(session.inputs).toMatchObject([{ Filters: [{ Values: ['us-east-1a', 'us-east-1b'] }] }]);
  });

  it('charges the same share of an on-demand node, even without the spot prices', async () => {
    const attempts = [attemptOf(1, hour), attemptOf(2, { ...hour, lifecycle: 'on-demand', share: 0.25 })];
    expect(await costOf(sessionWith(denied), attempts, NOW_MS, new Map([[InstanceType, 0.08]]))).toEqual({
      usd: 0.02,
      without: '1 on spot (the permission ec2:DescribeSpotPriceHistory is missing)',
    });
  });

  it('returns no cost when the permission is missing', async () => {
    expect(await costOf(sessionWith(denied), [attemptOf(1, hour)], NOW_MS)).toEqual({
      usd: 0,
      without: 'all, because the permission ec2:DescribeSpotPriceHistory is missing',
    });
  });
});

describe('roomOf', () => {
  const spec = (change: Partial<TasksWorkload>) => {
    const tasks = { kind: 'tasks', name: 'tasks', memoryMiB: null, gpuMemoryMiB: 0, ...DEFAULT_TASKS, ...change };
    return specOf({ workloads: [tasks as TasksWorkload] });
  };
  const types = () => ({
    InstanceTypes: [
      { MemoryInfo: { SizeInMiB: 8_192 } },
      { MemoryInfo: { SizeInMiB: 16_384 }, GpuInfo: { Gpus: [{ Count: 1 }, { Count: 2 }] } },
    ],
  });

  it('uses the spec without a call when it is sufficient', async () => {
    const session = sessionWith(types);
    expect(await roomOf(session, spec({ memoryMiB: 4_096 }))).toMatchObject({ memoryMiB: 4_096, gpus: null });
    expect(session.inputs).toEqual([]);
  });

  it('uses the largest instance type minus the reserved memory', async () => {
    const room = await roomOf(sessionWith(types), spec({ gpuMemoryMiB: 22_528 }));
    expect(room).toEqual({
      memoryMiB: 15_872,
      gpuMemoryMiB: 22_528,
      gpus: 3,
      allowed: { memoryMiB: null, types: Array(2).fill(expect.objectContaining({ vCpus: 2, memoryMiB: 8_192 })) },
      launchable: { gpuModels: [], maxDiskGiB: 0 },
      processes: true,
      variables: [],
      source: 'the largest of its 2 instance types',
    });
  });

  it('counts the part of a GPU that g6f has as one GPU', async () => {
    const GpuInfo = { Gpus: [{ Count: 0, LogicalGpuCount: 1, MemoryInfo: { SizeInMiB: 2_861 } }] };
    const session = sessionWith(() => ({ InstanceTypes: [{ MemoryInfo: { SizeInMiB: 8_192 }, GpuInfo }] }));
    const room = await roomOf(session, spec({ gpuMemoryMiB: 2_861 }));
    const task = taskOf('a', { gpuMemoryMiB: 2_048, work: { kind: 'process', command: ['a'], gpus: 1 } });
    expect([room.gpus, misfit(task, room, 'web')]).toEqual([1, null]);
  });

  it('returns null when the permission is missing or the instance type is unknown', async () => {
    for (const answer of [denied, () => ({ InstanceTypes: [] })]) {
      expect(await roomOf(sessionWith(answer), spec({}))).toMatchObject({ memoryMiB: null, gpus: null });
    }
  });
});

it('rejects a task whose share of GPU memory exceeds each device', async () => {
  const tasks = { kind: 'tasks', name: 'tasks', memoryMiB: null, gpuMemoryMiB: 65_536, ...DEFAULT_TASKS };
  const GpuInfo = { Gpus: [{ Count: 4, MemoryInfo: { SizeInMiB: 16_384 } }] };
  const session = sessionWith(() => ({ InstanceTypes: [{ MemoryInfo: { SizeInMiB: 8_192 }, GpuInfo }] }));
  const room = await roomOf(session, specOf({ workloads: [tasks as TasksWorkload] }));
  const on = (gpus: number) =>
    misfit(taskOf('a', { gpuMemoryMiB: 32_768, work: { kind: 'process', command: ['a'], gpus } }), room, 'web');
  expect(on(2)).toBeNull();
  expect(on(1)).toBe(
    'needs 32 GiB of GPU memory on 1 GPU, but no node of "web" has such GPUs. The largest one has 16 GiB.',
  );
  expect(on(5)).toBe(
    'needs 5 GPUs, but a node of "web" has at most 4. Request fewer, or add larger types to capacity.instanceTypes.',
  );
});
