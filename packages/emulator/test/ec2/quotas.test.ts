import { describe, expect, test } from 'vitest';
import { terminate } from '../../src/ec2/model/life.ts';
import { setCapacity } from '../../src/ec2/model/pools.ts';
import { NEW_ACCOUNT, setQuota } from '../../src/ec2/model/quotas.ts';
import { runInstances } from '../../src/ec2/model/run.ts';
import type { CapacityType } from '../../src/ec2/model/types.ts';
import { codeOf, launch } from './helpers.ts';
import { type World, world } from './world.ts';

const TYPES = ['m5.large', 'c5.xlarge', 'm5.8xlarge', 'c5.8xlarge', 'g5.xlarge', 'inf2.xlarge', 'd3.2xlarge'];
const zone = 'us-east-1a';
const account = (): World =>
  world({
    pools: TYPES.map((instanceType) => ({ instanceType, zone, spotPrice: 1, onDemandPrice: 2, capacity: null })),
  });

/** Returns the type that was launched, or the first error. */
function ask(at: World, capacityType: CapacityType, ...types: string[]): string | undefined {
  const { Instances, Errors } = launch(at, undefined, {
    LaunchTemplateConfigs: [
      {
        LaunchTemplateSpecification: { LaunchTemplateId: at.templateId, Version: '1' },
        Overrides: types.map((InstanceType) => ({ InstanceType: InstanceType as never, AvailabilityZone: zone })),
      },
    ],
    TargetCapacitySpecification: { TotalTargetCapacity: 1, DefaultTargetCapacityType: capacityType },
  });
  return Instances[0]?.InstanceType ?? Errors[0]?.ErrorCode ?? undefined;
}

describe('vCPU quotas', () => {
  test('count the standard families together, and each capacity type apart', () => {
    const at = account();
    Object.assign(at.model.quotas, NEW_ACCOUNT);
    expect(ask(at, 'spot', 'd3.2xlarge')).toBe('MaxSpotInstanceCountExceeded');
    expect(ask(at, 'spot', 'm5.large')).toBe('m5.large');
    expect(ask(at, 'spot', 'c5.xlarge')).toBe('MaxSpotInstanceCountExceeded');
    expect(ask(at, 'spot', 'c5.xlarge', 'm5.large')).toBe('m5.large');
    expect(ask(at, 'on-demand', 'c5.xlarge')).toBe('c5.xlarge');
    expect(ask(at, 'on-demand', 'm5.large')).toBe('VcpuLimitExceeded');
  });

  test('of a new account allow no accelerators', () => {
    const at = account();
    Object.assign(at.model.quotas, NEW_ACCOUNT);
    expect(ask(at, 'spot', 'g5.xlarge')).toBe('MaxSpotInstanceCountExceeded');
    expect(ask(at, 'on-demand', 'inf2.xlarge')).toBe('VcpuLimitExceeded');
  });

  test('have room again when an instance ends, or when they are raised', () => {
    const at = account();
    setQuota(at.model, 'spot', 4);
    expect(ask(at, 'spot', 'c5.xlarge')).toBe('c5.xlarge');
    terminate(at.model, [...at.model.instances.keys()], at.ctx());
    expect(ask(at, 'spot', 'c5.xlarge')).toBe('c5.xlarge');
    setQuota(at.model, 'spot', null);
    expect(ask(at, 'spot', 'm5.8xlarge')).toBe('m5.8xlarge');
  });

  test('limit RunInstances too', () => {
    const at = account();
    setQuota(at.model, 'on-demand', 5);
    const run = () => runInstances(at.model, { InstanceType: 'm5.large', MinCount: 1, MaxCount: 9 }, at.ctx());
    expect(run()).toHaveLength(2);
    expect(codeOf(run)).toBe('VcpuLimitExceeded');
  });
});

test('a size without capacity is refused in all families', () => {
  const at = account();
  expect(setCapacity(at.model, { size: '8xlarge' }, 0)).toBe(2);
  expect(ask(at, 'on-demand', 'm5.8xlarge', 'c5.8xlarge')).toBe('InsufficientInstanceCapacity');
  expect(ask(at, 'spot', 'm5.8xlarge', 'c5.xlarge')).toBe('c5.xlarge');
});
